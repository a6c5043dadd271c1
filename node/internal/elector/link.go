package elector

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"quorate/config"
	"quorate/node/internal/event"
	"quorate/vrrp"
)

// link is what the machine knows of an interface.
type link struct {
	event.Link
	known        bool // a Link event was seen
	tracker      *vrrp.Tracker
	sockets      []event.Socket               // as last told to the driver
	notListening map[event.Socket]string      // what of them cannot be opened, plain, and why
	seen         map[netip.Addr]time.Duration // since when the interface has an address
	sources      []netip.Addr                 // as last told to the driver, see Watch
}

// up is the link as it counts: interface_up_down_delays keep a change back for a while.
func (l *link) up() bool { return l.Exists && l.tracker.Health() == vrrp.HealthGood }

// delays sets how long changes are kept back; Elector.delayed are the links where they are.
func (e *Elector) delays(l *link, list []config.LinkDelay) {
	c := vrrp.TrackerConfig{Kind: vrrp.TrackInterface, Name: l.Name}
	for _, d := range list {
		if d.Iface == l.Name {
			c.UpDelay, c.DownDelay = d.Up, d.Down
		}
	}
	if l.tracker.Reconfigure(c); c.UpDelay+c.DownDelay > 0 {
		e.delayed = append(e.delayed, l)
		return
	}
	if l.known { // one that was being kept back counts now
		l.tracker.Result(e.now, l.Exists && l.Up, event.LinkWord(l.Link))
	}
}

// link takes news of an interface.
func (e *Elector) link(ev event.Link) {
	l := e.links[ev.Name]
	if l == nil {
		return // an answer to a Watch of a configuration that is gone
	}
	was, known := l.Link, l.known
	e.causes.First = !l.known
	l.Link, l.known = ev, true
	l.Addrs, l.Addrs6, l.Lacks = slices.Clone(ev.Addrs), slices.Clone(ev.Addrs6), slices.Clone(ev.Lacks)
	before := l.seen
	l.seen = make(map[netip.Addr]time.Duration, len(l.Addrs)+len(l.Addrs6))
	for _, p := range l.All() {
		at, known := before[p.Addr()]
		if !known {
			at = e.now
		}
		l.seen[p.Addr()] = at
	}
	if !ev.Exists { // that counts at once
		l.tracker = vrrp.NewTracker(l.tracker.Config())
	}
	l.tracker.Result(e.now, ev.Exists && ev.Up, event.LinkWord(ev))
	if due, pending := l.tracker.Deadline(); pending && was.Up != ev.Up {
		e.report(event.Entry{Instance: l.Name, Event: event.EventLinkDelayed,
			Detail: fmt.Sprintf("%s; the change takes effect in %s unless the link changes back",
				event.LinkWord(ev), due-e.now)})
	}
	e.listen(l)
	e.evaluate()
	e.findStrays()
	if was.Exists && ev.Exists && ev.Up && was.MAC != ev.MAC {
		e.announceFrom(ev)
	}
	e.repair(was, ev, known && !was.Exists)
}

// notListening takes news of a socket. Who hears nobody would be a second owner.
func (e *Elector) notListening(ev event.NotListening) {
	l := e.links[ev.Interface]
	if l == nil {
		return
	}
	if l.notListening == nil {
		l.notListening = map[event.Socket]string{}
	}
	l.notListening[ev.Socket.Plain()] = ev.Why
	e.evaluate()
}

// announceFrom announces what is on an interface whose Ethernet address has changed: neighbours
// send to the old one still.
func (e *Elector) announceFrom(l event.Link) {
	n := 0
	for _, i := range e.instances {
		if i.m.State() != vrrp.Master {
			continue
		}
		for range i.cfg.GARPMasterRepeat.V {
			for _, v := range i.all { // also those that are the host's own
				if i.dev(v) == l.Name {
					e.emit(event.SendARP{Interface: l.Name, Addr: v.Prefix.Addr()})
					n++
				}
			}
		}
	}
	if n > 0 {
		e.report(event.Entry{Instance: l.Name, Event: event.EventLinkMAC,
			Detail: fmt.Sprintf("the MAC address changed to %s; announcing the VIPs with the new address",
				MAC(l.MAC))})
	}
}

func addressSet(list []netip.Prefix) map[netip.Addr]bool {
	set := make(map[netip.Addr]bool, len(list))
	for _, p := range list {
		set[p.Addr()] = true
	}
	return set
}

// linkSettled reports that a change has lasted for its delay.
func (e *Elector) linkSettled(l *link) {
	en := event.Entry{Instance: l.Name, Event: event.EventLinkDown, Detail: l.tracker.Detail() +
		", and the link delay has passed", Warn: true}
	if l.up() {
		en.Event, en.Warn = event.EventLinkUp, false
	}
	e.report(en)
}
