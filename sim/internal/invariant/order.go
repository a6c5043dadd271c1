package invariant

import (
	"fmt"
	"slices"
	"time"

	"quorate/config"
	"quorate/node"
	"quorate/vrrp"
)

// S6 has two parts. Whenever a daemon is idle, its kernel holds the VIPs of all members of a
// vrrp_sync_group or of none. And the transitions of an instance or group form a chain: each has a
// reason and starts where the previous one ended, and each state is notified once, after it was
// reached.

// order is what one process has reported.
type order struct {
	states map[string]*reported // by instance or group
	torn   bool                 // a split sync group was logged
}

type reported struct {
	state    string
	notified string // the last state passed to notify scripts
}

func (o *order) of(name string) *reported {
	if o.states[name] == nil {
		o.states[name] = &reported{}
	}
	return o.states[name]
}

// Started must be called when a director starts a new process.
func (j *Checker) Started(h *Host) { h.order = &order{states: map[string]*reported{}} }

// settling is how long a kernel may hold part of a group. It covers the driver's system calls.
const settling = 10 * time.Millisecond

// Idle checks the sync groups of a director whose daemon has no more actions.
func (j *Checker) Idle(h *Host) {
	if h.Config() == nil || !h.Running() {
		return
	}
	for _, g := range h.Config().SyncGroups {
		if torn(h, g) == "" {
			continue
		}
		p := h.order
		j.world.After(settling, func() {
			// The same process must still have the group, and must have been able to act.
			if what := torn(h, g); what != "" && h.Active() && h.order == p && !p.torn &&
				slices.Contains(h.Config().SyncGroups, g) {
				p.torn = true
				j.violate(ordered, "%s %s", h.Name(), what)
			}
		})
	}
}

// torn describes how a kernel holds only part of a group. It is empty if the kernel holds all or
// none.
func torn(h *Host, g *config.SyncGroup) string {
	var held, not []string
	for _, m := range g.Members {
		i := slices.IndexFunc(h.Config().Instances, func(i *config.Instance) bool { return i.Name == m.V })
		if i < 0 || len(h.Config().Instances[i].VIPs) == 0 {
			continue
		}
		inst := h.Config().Instances[i]
		segment, ok := h.SegmentOf(inst.Interface.V)
		if !ok {
			continue
		}
		has := func(a config.Address) bool { return h.HasOn(segment, a.Prefix.Addr()) }
		switch {
		case !slices.ContainsFunc(inst.VIPs, has):
			not = append(not, m.V)
		case !slices.ContainsFunc(inst.VIPs, func(a config.Address) bool { return !has(a) }):
			held = append(held, m.V)
		}
	}
	if len(held) == 0 || len(not) == 0 {
		return ""
	}
	return fmt.Sprintf("holds the VIPs of %v but not those of %v, although all are in sync group %s",
		held, not, g.Name)
}

// Transition checks a state change that a process reports.
func (j *Checker) Transition(h *Host, en node.Entry) {
	if !h.Running() || en.From == "" {
		return
	}
	j.checkReturn(h, en)
	t := h.order.of(en.Instance)
	var wrong string
	switch {
	case en.Reason == "":
		wrong = "without a reason"
	case en.From == en.To:
		wrong = "although the state did not change"
	case t.state != "" && t.state != en.From:
		wrong = "although the previous state was " + t.state
	}
	if t.state != en.To {
		t.notified = "" // an intermediate state may have no script
	}
	t.state = en.To
	if wrong != "" {
		j.violate(ordered, "%s reported a transition of %s from %s to %s %s",
			h.Name(), en.Instance, en.From, en.To, wrong)
	}
}

// Notified checks a notification. Those about priorities and packets are not states, and are
// skipped.
func (j *Checker) Notified(h *Host, a node.Notify) {
	switch a.State {
	case vrrp.Master.String(), vrrp.Backup.String(), vrrp.Fault.String():
	default:
		return
	}
	t := h.order.of(a.Name)
	var wrong string
	switch {
	case t.notified == a.State:
		wrong = "twice"
	case t.state != "" && t.state != a.State:
		wrong = "although the state is " + t.state
	}
	t.notified = a.State
	if wrong != "" {
		j.violate(ordered, "%s sent the notification %s %s %s %s", h.Name(), a.Kind, a.Name, a.State, wrong)
	}
}
