package elector

import (
	"fmt"

	"al.essio.dev/pkg/shellescape"

	"quorate/node/internal/event"
	"quorate/vrrp"
)

// mute takes news of adverts that do not get out. What that means for an owner is up to package
// vrrp.
func (e *Elector) mute(ev event.Mute) {
	i := e.byVRID[vridKey{ev.Interface, ev.VRID, ev.IPv6}]
	if i == nil || i.m.Mute() == ev.Why {
		return
	}
	if i.m.Mute() == "" {
		i.muteSince = e.now
	}
	i.step(e, vrrp.SetMute{Why: ev.Why})
}

// muted tells of that for as long as it is known: a backup of a better owner sends nothing.
func (i *instance) muted() (c event.Condition, is bool) {
	state, why := i.m.State(), i.m.Mute()
	waits := int(i.m.MasterPriority()) >= i.cfg.Preempts(int(i.m.Priority()))
	if why == "" || state != vrrp.Master && (state != vrrp.Backup || waits) {
		return c, false
	}
	leave := "cannot be sent"
	if i.m.Unheeded() {
		leave = "are not delivered"
	}
	c = event.Condition{Kind: event.EventVRRPMute, Subject: i.cfg.Name, SinceAt: i.muteSince,
		Todo: LetThrough,
		Text: "this director's adverts " + leave +
			", so the other directors do not know that it is the owner: " + why}
	if state == vrrp.Backup {
		c.Text = fmt.Sprintf("this director cannot become owner because its adverts %s: %s", leave, why)
		if o := i.owner(); o.IsValid() {
			c.Text = fmt.Sprintf("%s is the owner instead of this director, whose adverts %s: %s",
				o, leave, why)
		}
	}
	if i.m.Unheeded() {
		c.Todo = fmt.Sprintf("clusterctl doctor %s names the firewall rule that drops the adverts on that "+
			"host; if there is none: look for a filter on the path or a switch port that works in one "+
			"direction only",
			shellescape.Quote(i.heedless.name))
	}
	return c, true
}

// LetIn is how to find what keeps everything out of a host, and LetThrough what drops adverts: a
// list of all rules would begin with hundreds of lines of clusterd's own.
const (
	LetIn = "clusterctl doctor names the firewall rule that drops the traffic " +
		"and the command that allows it"
	LetThrough = "clusterctl doctor names the firewall rule that drops the adverts " +
		"and the command that allows them"
)
