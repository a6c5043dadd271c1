package directors

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"quorate/internal/rules/problem"
	"quorate/node"
	"quorate/vrrp"
)

// SwitchOver is the remedy for a VIP that only the primary may hold.
const SwitchOver = "switch the database over (Patroni: patronictl switchover; Redis: stop the master); " +
	"the VIP follows"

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

// failure is a script's status on a director where it fails.
type failure struct {
	director string
	node.TrackerStatus
}

// results lists the directors on which a script passes, and its status on those where it fails.
func results(all []Health, script string) (passing []string, failing []failure) {
	for _, h := range all {
		for _, t := range h.Trackers {
			switch {
			case !t.Primary || t.Name != script:
			case t.Health == vrrp.HealthGood.String():
				passing = append(passing, h.Director)
			case t.Health == vrrp.HealthBad.String():
				failing = append(failing, failure{h.Director, t})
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
			out = append(out, regression(problem.SeveralPrimaries, script, "", "%s", severalPrimaries(script, passing)))
		case len(passed) == 0 && len(failed) > 0: // there was no primary before either
		case len(failing) > 0 && len(failing) == len(electing) &&
			!slices.ContainsFunc(failing, func(f failure) bool { return f.FailsSince != n }):
			out = append(out, regression(problem.NoPrimary, script, "", "%s", noPrimary(script, passed, failing)))
		}
	}
	return out
}

// TriedPrimary judges a changed "primary" script by one run on each director, before it is pushed. wrong says how
// it would misplace the VIP. Otherwise doubt says why that is not ruled out. Both are "" if it marks the primary.
// tried lacks the directors that will not run the script.
func TriedPrimary(script string, now []Health, tried map[string][]node.TrackerStatus) (wrong, doubt string) {
	var then []Health
	var unknown []string
	for _, name := range slices.Sorted(maps.Keys(tried)) {
		if !slices.ContainsFunc(tried[name], func(t node.TrackerStatus) bool { return t.Name == script }) {
			unknown = append(unknown, name)
		}
		then = append(then, Health{Director: name, Trackers: tried[name]})
	}
	passed, failed := results(now, script)
	passing, failing := results(then, script)
	lost := slices.IndexFunc(failing, func(f failure) bool { return slices.Equal(passed, []string{f.director}) })
	switch {
	case len(passing) > 1 && len(passed) <= 1:
		return severalPrimaries(script, passing), ""
	case len(passed) == 1 && len(passing) == 1 && passing[0] != passed[0]:
		return fmt.Sprintf("%s marks %s as the primary, but the running check marks %s", script, passing[0], passed[0]), ""
	case len(passing) == 0 && len(passed) == 0 && len(failed) > 0 && len(unknown) == 0:
		return "", "there is no primary to test it on. When there is one again, check clusterctl status"
	case len(passing) == 0 && len(failing) > 0 && len(unknown) == 0:
		return noPrimary(script, passed, failing), ""
	case lost >= 0:
		return fmt.Sprintf("%s fails on the primary, %s (%s)", script, passed[0], failing[lost].Detail), ""
	case len(unknown) > 0:
		return "", "it gave no result in time on " + strings.Join(unknown, ", ") +
			". A wrong check can take the VIP from the primary"
	case len(passing) > 1:
		return "", "it passes on " + strings.Join(passing, " and ") + ", and the running check marks several too"
	}
	return "", ""
}

func severalPrimaries(script string, passing []string) string {
	return script + " marks more than one primary: " + strings.Join(passing, " and ")
}

// noPrimary gives the result of a former primary if there is one, because the others fail anyway.
func noPrimary(script string, former []string, failing []failure) string {
	f := failing[max(0, slices.IndexFunc(failing, func(f failure) bool { return slices.Contains(former, f.director) }))]
	return fmt.Sprintf("%s marks no primary: it fails on every director (%s: %s)", script, f.director, f.Detail)
}
