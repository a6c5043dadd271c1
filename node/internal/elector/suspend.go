package elector

import (
	"slices"

	"quorate/vrrp"
)

// suspend follows the keepalived service that stands for this director's VIPs. While it is stopped, the instances
// are in FAULT, but scripts and FIFOs get what keepalived gives them: STOP, then nothing, then the initial state.
// No vrrp_script runs meanwhile, and after the start the instances wait for new results.
func (e *Elector) suspend(why string) {
	if e.host.resuming = why == "" && e.host.suspended != ""; e.host.resuming {
		e.resumeAfterScripts()
		return
	}
	for _, t := range e.trackers {
		if t.script != nil && why != "" {
			t.Tracker, t.judged, t.stale = vrrp.NewTracker(t.Config()), false, ""
			t.silence, t.pace = silence{}, pace{}
		}
	}
	e.setSuspended(why)
}

// runs reports whether a tracker may act.
func (e *Elector) runs(t *tracker) bool {
	return t.script == nil || e.host.suspended == "" || e.host.resuming
}

// resumeAfterScripts ends the suspension once every script has a result.
func (e *Elector) resumeAfterScripts() {
	awaited := func(t *tracker) bool { return t.script != nil && t.Health() == vrrp.HealthUnknown }
	if e.host.resuming && !slices.ContainsFunc(e.trackers, awaited) {
		e.host.resuming = false
		e.setSuspended("")
	}
}

func (e *Elector) setSuspended(why string) {
	was := e.host.suspended != ""
	started := slices.DeleteFunc(slices.Clone(e.instances), func(i *instance) bool { return !i.started })
	e.host.suspended = why
	e.evaluate()
	switch is := why != ""; {
	case is && !was:
		e.notifyStop(started)
	case was && !is:
		e.notifyFaults(started)
	}
}

// notifyStop notifies STOP for the instances, and then for their groups, unless a member has yet to start.
func (e *Elector) notifyStop(list []*instance) {
	for _, i := range list {
		if !i.runByKeepalived(e) {
			e.deliver(i.notification("STOP"))
		}
	}
	for _, g := range groupsOf(list) {
		if !slices.ContainsFunc(g.members, func(i *instance) bool { return !i.started || i.runByKeepalived(e) }) {
			e.deliver(g.notification("STOP"))
		}
	}
}

// notifyFaults notifies the instances and groups that another fault keeps in FAULT, so that no transition did.
func (e *Elector) notifyFaults(list []*instance) {
	for _, i := range list {
		if i.m.State() == vrrp.Fault {
			i.notify(e, vrrp.Fault.String())
		}
	}
	for _, g := range groupsOf(list) {
		if g.g.State() == vrrp.Fault {
			g.notify(e, vrrp.Fault.String())
		}
	}
}

// groupsOf returns the sync groups of the instances.
func groupsOf(list []*instance) (groups []*group) {
	for _, i := range list {
		if i.group != nil && !slices.Contains(groups, i.group) {
			groups = append(groups, i.group)
		}
	}
	return groups
}
