package elector

import (
	"fmt"
	"slices"
	"time"

	"al.essio.dev/pkg/shellescape"

	"quorate/config"
	"quorate/node/internal/event"
	"quorate/vrrp"
)

// group is a vrrp_sync_group: instances that are MASTER together or not at all.
type group struct {
	cfg     *config.SyncGroup
	global  *config.Global
	g       *vrrp.SyncGroup
	members []*instance
	names   []string // of all members in the configuration
}

// configureGroups forms the sync groups. A group with the same members continues, and the members of any
// other keep their state.
func (e *Elector) configureGroups(c *config.Config) {
	old := e.groups
	e.groups = nil
	for _, cg := range c.SyncGroups {
		var members []*instance
		for _, name := range cg.Members {
			if at := slices.IndexFunc(e.instances,
				func(i *instance) bool { return i.cfg.Name == name.V }); at >= 0 {
				members = append(members, e.instances[at])
			}
		}
		if len(members) == 0 {
			continue
		}
		at := slices.IndexFunc(old, func(g *group) bool {
			return slices.Equal(g.members, members) && g.cfg.Name == cg.Name
		})
		if at >= 0 {
			old[at].cfg, old[at].global = cg, &c.Global
			e.groups = append(e.groups, old[at])
			old = slices.Delete(slices.Clone(old), at, at+1)
			continue
		}
		e.groups = append(e.groups, &group{cfg: cg, global: &c.Global, members: members})
	}
	for _, g := range old { // dissolve before regrouping
		g.g.Dissolve(e.now, e.causes.Last)
		g.carryOut(e)
		for _, i := range g.members {
			i.group = nil
			i.updateDue(e)
		}
	}
	for _, g := range e.groups {
		g.names = nil
		for _, name := range g.cfg.Members {
			g.names = append(g.names, name.V)
		}
		if g.g != nil {
			continue
		}
		var machines []*vrrp.Instance
		for _, i := range g.members {
			machines = append(machines, i.m)
			i.group = g
		}
		g.g = vrrp.NewSyncGroup(g.cfg.Name, machines)
	}
}

// step steps one member and carries out the actions of all.
func (g *group) step(e *Elector, i *instance, ev vrrp.Event) {
	g.g.Step(e.now, slices.Index(g.members, i), ev, e.causes.Last)
	g.carryOut(e)
}

func (g *group) carryOut(e *Elector) {
	for _, a := range slices.Clone(g.g.Ready()) {
		if t, ok := a.Action.(vrrp.GroupTransition); ok {
			g.transition(e, t)
		} else {
			g.members[a.Member].handle(e, a.Action)
		}
	}
	for _, i := range g.members {
		i.stepped(e)
	}
}

func (g *group) transition(e *Elector, t vrrp.GroupTransition) {
	e.report(event.Entry{Instance: g.cfg.Name, Event: event.EventVRRPGroup, From: t.From.String(), To: t.To.String(),
		Reason: t.Reason.String(),
		Detail: t.Detail, Warn: t.To == vrrp.Fault && !g.standsBy()})
	switch {
	case t.To == vrrp.Init:
	case t.From == vrrp.Init && slices.ContainsFunc(g.members, (*instance).resumes): // see instance.transition
		e.rerunScripts(g.notification(t.To.String()))
	default:
		g.notify(e, t.To.String())
	}
}

// segmentSilent is the condition that an instance hears no master, but cannot take over because another
// member of its sync group does.
func (i *instance) segmentSilent(now time.Duration) (c event.Condition, is bool) {
	since, is := i.m.Unheard(now)
	if !is {
		return c, false
	}
	for _, o := range i.group.members {
		if _, too := o.m.Unheard(now); too || o == i || !o.owner().IsValid() {
			continue
		}
		return event.Condition{Kind: event.EventVRRPUnheard, Subject: i.cfg.Name, Critical: true, SinceAt: since,
			Peer: o.owner().String(),
			Text: fmt.Sprintf("the owner's adverts do not arrive on %s, so the owner may be cut off from "+
				"clients on that network. Sync group %s does not fail over from %s, because adverts for "+
				"%s (in the same group) still arrive on %s",
				i.cfg.Interface.V, i.group.cfg.Name, o.owner(), o.cfg.Name, o.cfg.Interface.V),
			Todo: fmt.Sprintf("run clusterctl failover %s to move the sync group; then check the cable, "+
				"switch port and VLAN that connect host %s to the %s segment",
				shellescape.Quote(i.cfg.Name), o.owner(), i.cfg.Interface.V)}, true
	}
	return c, false
}

func (g *group) notify(e *Elector, state string) {
	if !slices.ContainsFunc(g.members, func(i *instance) bool { return i.runByKeepalived(e) }) {
		e.notify(g.notification(state))
	}
}

func (g *group) notification(state string) event.Notify {
	specific := map[string]*config.Command{"MASTER": g.cfg.NotifyMaster, "BACKUP": g.cfg.NotifyBackup,
		"FAULT": g.cfg.NotifyFault, "STOP": g.cfg.NotifyStop}[state]
	n := event.Notify{Kind: "GROUP", Name: g.cfg.Name, State: state, Fifo: hasFifo(g.global),
		Mail: MailedState(g.cfg.SMTPAlert, g.global, state)}
	event.AddCommands(&n, specific, g.cfg.Notify)
	return n
}

// othersMaster reports whether all other members are MASTER.
func (g *group) othersMaster(i *instance) bool {
	return len(g.members) > 1 && !slices.ContainsFunc(g.members,
		func(o *instance) bool { return o != i && o.m.State() != vrrp.Master })
}

// hasFifo reports whether notifications go to a FIFO.
func hasFifo(g *config.Global) bool {
	return g.NotifyFifo.Path.V != "" || g.VRRPNotifyFifo.Path.V != ""
}

// MailedState reports whether a state is mailed. smtp_alert of the instance or group decides, then
// smtp_alert_vrrp, then the global smtp_alert.
func MailedState(own config.Value[bool], g *config.Global, state string) bool {
	if len(g.NotificationEmail) == 0 || g.SMTPServer.V == "" || state == "FAULT" && g.NoEmailFaults.V ||
		!slices.Contains([]string{"MASTER", "BACKUP", "FAULT"}, state) {
		return false
	}
	for _, v := range []config.Value[bool]{own, g.SMTPAlertVRRP, g.SMTPAlert} {
		if v.Set {
			return v.V
		}
	}
	return own.V
}
