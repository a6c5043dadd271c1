package elector

import (
	"fmt"
	"slices"

	"al.essio.dev/pkg/shellescape"

	"quorate/node/internal/event"
	"quorate/node/internal/peers"
	"quorate/vrrp"
)

func (e *Elector) sendFailed(ev event.Mute) {
	if i := e.index.byVRID[vridKey{ev.Interface, ev.VRID, ev.IPv6}]; i != nil && i.m.SendFailure() != ev.Why {
		i.react(e, peers.SendFailed{Why: ev.Why})
	}
}

// yieldOnAnnouncement reports whether the instance is waiting for a worse master to announce the VIP.
// It yields if the claim is that announcement, and certainly later than its own last one.
func (i *instance) yieldOnAnnouncement(e *Elector, ev event.Claimed) bool {
	if !i.peers.AwaitsAnnouncement(e.now) {
		return false
	}
	_, src := i.peers.WorseMaster()
	if ev.What != "ARP reply" && e.now-i.host.announced >= vrrp.CrossingTime && slices.ContainsFunc(e.routers.rows,
		func(r *routerRow) bool { return r.known && r.MAC == ev.MAC && r.src == src }) {
		i.peers.Announced()
		e.applyFindings()
	}
	return true
}

// advertsFail is the condition that this director's adverts do not get through. A backup of a better
// owner sends none, so it has no such condition.
func (i *instance) advertsFail() (c event.Condition, is bool) {
	state, why := i.m.State(), i.m.SendFailure()
	waits := int(i.m.MasterPriority()) >= i.cfg.Preempts(int(i.m.Priority()))
	if why == "" || state != vrrp.Master && (state != vrrp.Backup || waits) {
		return c, false
	}
	leave := "cannot be sent"
	if i.m.Undelivered() {
		leave = "are not delivered"
	}
	c = event.Condition{Kind: event.EventVRRPMute, Subject: i.cfg.Name, SinceAt: i.own.failingSince,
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
	if name, _ := i.peers.WorseMaster(); i.m.Undelivered() {
		c.Todo = fmt.Sprintf("clusterctl doctor %s names the firewall rule that drops the adverts on that "+
			"host; if there is none: look for a filter on the path or a switch port that works in one "+
			"direction only",
			shellescape.Quote(name))
	}
	return c, true
}

// LetIn and LetThrough are the remedies for a firewall that drops all traffic, or only adverts. They do
// not suggest listing the rules, because clusterd's own would fill hundreds of lines.
const (
	LetIn = "clusterctl doctor names the firewall rule that drops the traffic " +
		"and the command that allows it"
	LetThrough = "clusterctl doctor names the firewall rule that drops the adverts " +
		"and the command that allows them"
)
