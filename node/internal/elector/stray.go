package elector

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"

	"quorate/config"
	"quorate/node/internal/event"
	"quorate/node/netstate"
	"quorate/vrrp"
)

// strayAfter is how long a VIP may be on a host that is not its master, since removal takes a moment.
const strayAfter = 3 * time.Second

// stray is a VIP that an operator or another program added to a backup. The host answers for it and takes
// client traffic.
type stray struct {
	prefix netip.Prefix
	link   *link
	since  time.Duration
}

func (s stray) String() string { return s.prefix.Addr().String() + " on " + s.link.Name }

// strays lists the stray VIPs of an instance.
func (i *instance) strays(e *Elector) (list []stray) {
	if !i.started || i.m.State() == vrrp.Master || i.otherIsMaster(e) {
		return nil
	}
	for _, v := range i.all {
		a := v.Prefix.Addr()
		for k, dev := range []string{i.dev(v), i.cfg.Interface.V} { // a virtual interface, and its parent
			l := e.links[dev]
			if l == nil || i.owns(i.place(v)) || k > 0 && dev == i.dev(v) {
				continue
			}
			at, has := l.seen[a]
			if !has || e.index.common[a] && slices.ContainsFunc(e.instances,
				func(o *instance) bool { return o.holds(l.Name, a) }) {
				continue
			}
			p := netip.PrefixFrom(a, a.BitLen())
			for _, has := range prefixes(l.Link) {
				if has.Addr() == a {
					p = has
				}
			}
			list = append(list, stray{p, l, max(at, i.last.at)})
		}
	}
	return list
}

// strayCondition reports the stray VIPs that have lasted.
func (i *instance) strayCondition(e *Elector, now time.Duration) (c event.Condition, is bool) {
	c = event.Condition{Kind: event.EventVRRPStray, Subject: i.cfg.Name, Critical: true}
	var what, todo []string
	for _, s := range i.strays(e) {
		if now-s.since < strayAfter {
			continue
		}
		what = append(what, s.String())
		todo = append(todo, fmt.Sprintf("ip addr del %v dev %s", s.prefix, shellescape.Quote(s.link.Name)))
		c.SinceAt, c.MAC = s.since, MAC(s.link.MAC)
	}
	if len(what) == 0 {
		return c, false
	}
	c.Text = "this director is not the owner, but it intercepts client traffic because it has " +
		strings.Join(what, ", ")
	c.Todo = strings.Join(todo, "; ")
	return c, true
}

// present reports whether any of the instance's VIPs is on the host. It must be cheap, even for thousands.
func (i *instance) present(e *Elector) bool {
	base := e.links[i.cfg.Interface.V]
	return slices.ContainsFunc(i.all, func(v config.Address) bool {
		a, l := v.Prefix.Addr(), base
		if dev := i.dev(v); dev != i.cfg.Interface.V {
			l = e.links[dev]
		}
		return l.has(a) || base.has(a)
	})
}

// findStrays runs when an interface changes.
func (e *Elector) findStrays() {
	for _, i := range e.instances {
		if i.host.sweepAt == never && i.m.State() == vrrp.Backup && i.present(e) {
			i.host.sweepAt = e.now + strayAfter
			i.updateDue(e)
		}
	}
}

// sweep removes stray VIPs if another master is heard and no other VRRP daemon runs on this host.
func (i *instance) sweep(e *Elector) {
	if i.host.sweepAt > e.now {
		return
	}
	i.host.sweepAt = never
	list := i.strays(e)
	if len(list) == 0 {
		return
	}
	i.host.sweepAt = e.now + strayAfter // in case one returns, or is too recent
	if i.m.State() != vrrp.Backup || !i.owner().IsValid() || e.otherDaemon.name != "" {
		return
	}
	var nobody netstate.Owner
	var what []string
	for _, s := range list {
		if e.now-s.since >= strayAfter {
			nobody.Inherit(netstate.Thing{Dev: s.link.Name, Address: config.Address{Prefix: s.prefix}})
			what = append(what, s.String())
		}
	}
	if len(what) == 0 {
		return
	}
	e.plan(netstate.Want{Owner: &nobody})
	if more, ok := i.limit.allows(e.now, subject{kind: "stray"}); ok {
		e.report(event.Entry{Instance: i.cfg.Name, Event: event.EventVRRPStray, Warn: true,
			Repaired: netstate.Address.String(),
			Detail: fmt.Sprintf("removed stray VIP %s from this host; the owner is %v%s",
				strings.Join(what, ", "),
				i.owner(), more)})
	}
}
