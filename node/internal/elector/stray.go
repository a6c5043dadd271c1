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

// strayAfter is how long a virtual address may be on a host that does not own it: one that is being
// removed is still there for a moment.
const strayAfter = 3 * time.Second

// stray is such an address. The host answers for it, so that clients may come here: somebody added
// it by hand, or another program did.
type stray struct {
	prefix netip.Prefix
	link   *link
	since  time.Duration
}

func (s stray) String() string { return s.prefix.Addr().String() + " on " + s.link.Name }

// strays lists those of an instance, whose owner this host is not.
func (i *instance) strays(e *Elector) (list []stray) {
	if !i.started || i.m.State() == vrrp.Master || i.besideOwner(e) {
		return nil
	}
	for _, v := range i.all {
		a := v.Prefix.Addr()
		for k, dev := range []string{i.dev(v), i.cfg.Interface.V} { // a virtual interface lies above the other
			l := e.links[dev]
			if l == nil || i.owns(a) || k > 0 && dev == i.dev(v) {
				continue
			}
			at, has := l.seen[a]
			if !has || e.index.common[a] && slices.ContainsFunc(e.instances,
				func(o *instance) bool { return o.holds(l.Name, a) }) {
				continue
			}
			p := netip.PrefixFrom(a, a.BitLen())
			for _, has := range l.All() {
				if has.Addr() == a {
					p = has
				}
			}
			list = append(list, stray{p, l, max(at, i.last.at)})
		}
	}
	return list
}

// strayed tells of those that stay.
func (i *instance) strayed(e *Elector, now time.Duration) (c event.Condition, is bool) {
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
	c.Text = "this director has " + strings.Join(what, ", ") +
		" although it is not the owner, and intercepts client traffic"
	c.Todo = strings.Join(todo, "; ")
	return c, true
}

// present says whether any of its addresses is on the host. With thousands of them that is asked
// often.
func (i *instance) present(e *Elector) bool {
	base := e.links[i.cfg.Interface.V]
	return slices.ContainsFunc(i.all, func(v config.Address) bool {
		a, l := v.Prefix.Addr(), base
		if dev := i.dev(v); dev != i.cfg.Interface.V {
			l = e.links[dev]
		}
		for _, l := range []*link{l, base} {
			if l != nil {
				if _, has := l.seen[a]; has {
					return true
				}
			}
		}
		return false
	})
}

// findStrays comes with news of an interface.
func (e *Elector) findStrays() {
	for _, i := range e.instances {
		if i.host.sweepAt == never && i.m.State() == vrrp.Backup && i.present(e) {
			i.host.sweepAt = e.now + strayAfter
			i.updateDue(e)
		}
	}
}

// sweep removes strays if another owner is heard. From another program of this host that takes part
// in VRRP nothing is taken.
func (i *instance) sweep(e *Elector) {
	if i.host.sweepAt > e.now {
		return
	}
	i.host.sweepAt = never
	list := i.strays(e)
	if len(list) == 0 {
		return
	}
	i.host.sweepAt = e.now + strayAfter // if one comes again, or is too young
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
