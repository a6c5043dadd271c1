package alert

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"quorate/api/health"
	"quorate/config"
	"quorate/internal/rules/problem"
)

// ownerSeparator joins the owners of an instance in the state of its record during a split brain.
const ownerSeparator = " + "

func isSplit(state string) bool { return strings.Contains(state, ownerSeparator) }

// checkOwners compares the recorded owner of each instance with the status.
//
// Events alone are not enough: they may be lost, and a director that stays MASTER throughout a split
// brain has no event that makes it the only owner again.
func (m *Machine) checkOwners(st *health.Status, ahead map[string]time.Duration) {
	done := map[string]bool{}
	for _, v := range st.VIPs {
		owner := v.Owner
		if len(v.Owners) > 1 {
			owner = strings.Join(slices.Sorted(slices.Values(v.Owners)), ownerSeparator)
		}
		if owner == "" || done[v.Instance] {
			continue
		}
		var since time.Time // when the owner took over, if known
		if !v.Since.IsZero() && v.Reason != "added" {
			since, done[v.Instance] = v.Since.Add(-ahead[v.Owner]), true
		}
		r := m.records[m.key("vip", v.Instance)]
		switch {
		case !since.IsZero() && (r == nil || since.After(r.changed)):
			m.moved(v.Instance, owner, v.Reason, since)
			m.records[m.key("vip", v.Instance)].next = owner
		case r == nil:
		case r.state == owner:
			r.next = owner
		default:
			m.correctOwner(r, v.Instance, owner, st.Time)
		}
		if r = m.records[m.key("vip", v.Instance)]; r != nil && r.state == owner && r.unsent > 0 && v.Because != "" &&
			r.alert.Since.Sub(since).Abs() <= slack {
			r.explain(v, st.Time)
		}
	}
}

// explain gives the alert of a move the cause that the status shows.
func (r *record) explain(v health.VIPLine, now time.Time) {
	var reasons []string
	for _, reason := range v.Cause.Reasons {
		reasons = append(reasons, string(reason))
	}
	r.alert.Because, r.alert.Cause, r.causeDue = v.Because, strings.Join(reasons, ","), 0
	if v.Cause.Planned() {
		r.alert.Severity = config.SeverityInfo
	} else if slices.Contains(v.Cause.Reasons, problem.FailedClients) { // its transition looks like a manual failover
		r.alert.Severity = config.SeverityWarning
	}
	// A sender that failed may not have reported the previous owner. One that only lost the first election is none.
	elected := slices.ContainsFunc(v.Cause.Reasons, func(r problem.Reason) bool {
		return r == problem.Priority || r == problem.Started || r == problem.Push
	})
	if now.Sub(r.alert.Since) < time.Minute && !elected {
		r.from = v.From
	}
}

// correctOwner records an owner that no newer takeover explains, once the status has shown it for
// Hold. A single status may predate the last event, or catch the overlap of an ordinary takeover.
func (m *Machine) correctOwner(r *record, instance, owner string, now time.Time) {
	if r.next != owner {
		r.next, r.seen = owner, m.now
	}
	if m.now-r.seen < Hold {
		m.nextLook = min(m.nextLook, r.seen+Hold)
		return
	}
	at := now.Add(r.seen - m.now)
	if !at.After(r.changed) { // other directors accept only a later time
		at = r.changed.Add(time.Millisecond)
	}
	m.moved(instance, owner, "", at)
}

// splitBrain is a finished period with two owners.
type splitBrain struct {
	owners       string
	began, ended time.Time
}

func (s splitBrain) text(owner string) string {
	return fmt.Sprintf("had two owners for %v (split brain: %s); the owner is now %s",
		s.ended.Sub(s.began).Round(time.Second), s.owners, owner)
}

// checkSplitBrains finds split brains that no status showed while they lasted, as in a partition. It
// reads the status and not the event, which a director that is just becoming the sender may miss.
func (m *Machine) checkSplitBrains(st *health.Status) {
	owners := map[string]string{}
	for _, v := range st.VIPs {
		owners[v.Instance] = cmp.Or(owners[v.Instance], v.Owner)
	}
	for _, n := range st.Nodes {
		for _, in := range n.Instances {
			s, r := in.SplitBrain, m.records[m.key("vip", in.Name)]
			if s == nil || r == nil || r.state == "" || r.state != owners[in.Name] {
				continue // until the remaining owner is certain
			}
			ended := s.Ended.Add(-n.Ahead)
			m.noteSplitBrain(r, splitBrain{began: ended.Add(-s.Lasted), ended: ended,
				owners: min(n.Name, s.With) + ownerSeparator + max(n.Name, s.With)})
		}
	}
}

// noteSplitBrain makes the next alert about an instance report a split brain, unless one already has.
func (m *Machine) noteSplitBrain(r *record, s splitBrain) {
	last, sent := r.told, 0
	if r.flight != 0 {
		last, sent = r.flown, r.flying
	}
	if !s.began.After(last.SplitUntil) {
		return
	}
	if s.ended.After(r.split.ended) {
		r.split = s
	}
	if r.unsent > sent {
		return
	}
	if r.unsent++; r.unsent == 1 {
		r.first = m.now
	}
	r.changed = r.changed.Add(time.Millisecond) // other directors accept only a later time
}

// splitUntil is the time up to which the next alert about an instance reports its split brains.
func (r *record) splitUntil() time.Time {
	times := []time.Time{r.told.SplitUntil, r.split.ended}
	if isSplit(r.state) || isSplit(r.told.State) {
		times = append(times, r.changed)
	}
	return slices.MaxFunc(times, time.Time.Compare)
}

// hasUnreportedSplit reports whether a split brain has ended without any alert about its beginning.
func (r *record) hasUnreportedSplit() bool {
	return r.split.began.After(r.told.SplitUntil) && !isSplit(r.state) && !isSplit(r.told.State)
}
