package directors

import (
	"slices"
	"strings"

	"quorate/node"
	"quorate/vrrp"
)

// A push may change what a failure costs, for example by removing a weight. It is not to blame for the failure.

// failed reports whether a tracker or a weighted interface was failing on this director.
func (h Health) failed(name string) bool {
	if at := slices.IndexFunc(h.Trackers, func(t node.TrackerStatus) bool { return t.Name == name }); at >= 0 {
		t := h.Trackers[at]
		untried := t.Kind == vrrp.TrackScript.String() && t.Exit == 0 // init_fail waits for a success
		if untried || t.Primary {
			return false
		}
		if t.Health == vrrp.HealthBad.String() {
			return true
		}
	}
	return slices.ContainsFunc(h.Instances, func(in node.InstanceStatus) bool {
		return slices.Contains(in.Failing, name)
	})
}

func (h Health) tracks(name string) bool {
	return slices.ContainsFunc(h.Trackers, func(t node.TrackerStatus) bool { return t.Name == name })
}

// failedOnAll reports whether an element of failingOnAll was failing on every director that elects, whatever it cost.
func failedOnAll(all []Health, tracker string) (failed bool) {
	for _, h := range all {
		at := slices.IndexFunc(h.Trackers, func(t node.TrackerStatus) bool { return t.Kind+" "+t.Name == tracker })
		if len(h.Instances) > 0 && (at < 0 || !h.failed(h.Trackers[at].Name)) {
			return false
		}
		failed = failed || at >= 0
	}
	return failed
}

// replacesFailure reports whether an element of failingOnAll has taken the place of a tracker that was failing: in
// each instance that it affects, on every director. A renamed script is the common case.
func replacesFailure(was, is []Health, tracker string) bool {
	_, name, _ := strings.Cut(tracker, " ")
	for _, now := range is {
		at := slices.IndexFunc(was, func(h Health) bool { return h.Director == now.Director })
		if at < 0 {
			continue
		}
		replaced := func(old string) bool { return was[at].failed(old) && was[at].tracks(old) && !now.tracks(old) }
		for _, in := range now.Instances {
			if !slices.Contains(in.Failing, name) {
				continue
			}
			if old := was[at].status().Instance(in.Name); old == nil || !slices.ContainsFunc(old.Failing, replaced) {
				return false
			}
		}
	}
	return len(was) > 0
}

// explainsFault reports whether an instance and its sync group are in FAULT only for what was failing at h already.
func (h Health) explainsFault(now Health, in node.InstanceStatus) (explained bool) {
	for _, member := range now.status().Group(in) {
		causes := member.Failing
		switch member.Reason {
		case vrrp.ReasonGroup.String():
			continue
		case vrrp.ReasonInterfaceDown.String():
			causes = append(slices.Clone(causes), member.Down)
		case vrrp.ReasonTrackFailed.String():
		default:
			return false
		}
		if explained = len(causes) > 0; !explained || slices.ContainsFunc(causes, func(name string) bool { return !h.failed(name) }) {
			return false
		}
	}
	return explained
}
