package directors

import (
	"fmt"
	"slices"
	"strings"

	"quorate/internal/problem"
	"quorate/node"
	"quorate/vrrp"
)

// SwitchOver is the remedy for a VIP that only the primary may hold.
const SwitchOver = "switch the database over (Patroni: patronictl switchover); the VIP follows"

// Stay is an instance that a drain cannot move, because only the primary may hold it.
type Stay struct {
	Instance string   `json:"instance"`
	VIPs     []string `json:"vips"`
	On       string   `json:"on"`
	Script   string   `json:"script"` // the vrrp_script that marks the primary
}

func (s Stay) String() string {
	return fmt.Sprintf("%s (%s) stays on %s, because the database decides: %s marks that host as the primary",
		s.Instance, strings.Join(s.VIPs, ", "), s.On, s.Script)
}

// Stays lists the instances that a director keeps when it is drained.
func (d All) Stays(name string) (list []Stay) {
	from, _ := d.director(name)
	for _, in := range from.Instances {
		if in.State == vrrp.Master.String() && d.pinned(in, name) {
			list = append(list, Stay{in.Name, in.VIPs, name, in.Follows})
		}
	}
	return list
}

// pinned reports whether an instance follows the primary, and no director but owner could hold it. If a script
// passes on two hosts, the operator may choose between them.
func (d All) pinned(in node.InstanceStatus, owner string) bool {
	return in.Follows != "" && !slices.ContainsFunc(d.List, func(x One) bool {
		other := d.instance(x.Name, in.Name)
		return x.Name != owner && other != nil && other.State != vrrp.Fault.String()
	})
}

// checkPinned refuses a failover of an instance that only the primary may hold. owner is "" if it has none.
func (d All) checkPinned(instance, owner string) error {
	for _, x := range d.List {
		if in := d.instance(x.Name, instance); in != nil && d.pinned(*in, owner) {
			todo := SwitchOver
			if owner == "" {
				todo = "clusterctl status shows why no host holds it"
			}
			return refuse(todo, "the database decides where %s is: it follows the host on which %s passes",
				instance, in.Follows)
		}
	}
	return nil
}

// broken reports whether an instance is in FAULT for another reason than its host's role.
func broken(in node.InstanceStatus) bool { return in.State == vrrp.Fault.String() && in.Standby == "" }

// results lists the directors on which a script passes, and its status on those where it fails.
func results(all []Health, script string) (passing []string, failing []node.TrackerStatus) {
	for _, h := range all {
		for _, t := range h.Trackers {
			switch {
			case !t.Primary || t.Name != script:
			case t.Health == vrrp.HealthGood.String():
				passing = append(passing, h.Director)
			case t.Health == vrrp.HealthBad.String():
				failing = append(failing, t)
			}
		}
	}
	return passing, failing
}

// worsePrimaries lists the "primary" scripts that pass on several directors or on none since generation n.
func worsePrimaries(was, is []Health, n int64) (out []Regression) {
	var scripts []string
	electing := map[string]bool{} // also a director that has gone silent, which may be the primary
	for _, h := range slices.Concat(was, is) {
		if len(h.Instances) > 0 {
			electing[h.Director] = true
		}
		for _, t := range h.Trackers {
			if t.Primary && !slices.Contains(scripts, t.Name) {
				scripts = append(scripts, t.Name)
			}
		}
	}
	for _, script := range scripts {
		passed, failed := results(was, script)
		passing, failing := results(is, script)
		switch {
		case len(passing) > 1 && len(passed) <= 1:
			out = append(out, regression(problem.SeveralPrimaries, script, "",
				"%s marks more than one primary: %s", script, strings.Join(passing, " and ")))
		case len(passed) == 0 && len(failed) > 0: // there was no primary before either
		case len(failing) > 0 && len(failing) == len(electing) &&
			!slices.ContainsFunc(failing, func(t node.TrackerStatus) bool { return t.FailsSince != n }):
			out = append(out, regression(problem.NoPrimary, script, "", "%s marks no primary: it fails on every "+
				"director (%s)", script, failing[0].Detail))
		}
	}
	return out
}

// TriedPrimaries lists the regressions that a push would cause, from one run of its changed "primary" scripts on
// each director. A director without a result may be the primary.
func TriedPrimaries(now []Health, tried map[string][]node.TrackerStatus) []Regression {
	const next = 1 // any generation
	then := slices.Clone(now)
	for k := range then {
		then[k].Trackers = slices.Clone(tried[then[k].Director])
		for i := range then[k].Trackers {
			then[k].Trackers[i].FailsSince = next
		}
	}
	return worsePrimaries(now, then, next)
}
