package elector

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"quorate/node/internal/event"
	"quorate/node/internal/peers"
	"quorate/vrrp"
)

// HeardEvery is how often the driver repeats what it hears.
const HeardEvery = 10 * time.Second

// HeardRouter is a sender of adverts. Ours says that this director runs the same VRID on that interface.
type HeardRouter struct {
	Interface string        `json:"interface"`
	VRID      int           `json:"vrid"`
	Family    string        `json:"family"` // ipv4 or ipv6
	Address   netip.Addr    `json:"address"`
	MAC       string        `json:"mac,omitempty"`
	Version   int           `json:"version"`
	Priority  int           `json:"priority"`
	Interval  time.Duration `json:"interval"`
	Auth      string        `json:"auth"`
	VIPs      []string      `json:"vips"`
	Packets   uint64        `json:"packets"`
	Ours      bool          `json:"ours"`
	Rejected  string        `json:"rejected,omitempty"` // why this director rejects its adverts
	// Left says that its last advert had priority 0, so its VRID is free.
	Left bool `json:"left,omitempty"`
	// Silent says that an instance in FAULT received its adverts, and that they have stopped.
	Silent  bool          `json:"silent,omitempty"`
	First   time.Time     `json:"first"` // stamped by the driver from FirstAt
	Last    time.Time     `json:"last"`
	FirstAt time.Duration `json:"-"`
	LastAt  time.Duration `json:"-"`
}

const (
	maxRouters = 1024                   // further senders replace those that have been silent longest
	routerAge  = 5 * time.Minute        // a sender is forgotten after this much silence
	leftAfter  = 10 * time.Second       // from priority 0; a restart takes a few seconds
	claimDelay = 200 * time.Millisecond // from a claim to its answer
	claimEvery = time.Second            // between answers to claims of one VIP
	claimRows  = 256                    // VIPs whose claims are answered
)

// filteredAfter is how long an instance must have received nothing. A socket that overflows briefly is not
// a firewall.
const filteredAfter = 5 * time.Second

// sender identifies a row.
type sender struct {
	vridKey
	src netip.Addr
}

// routerTable lists the senders of adverts, in the order of their first packet.
type routerTable struct {
	rows     []*routerRow
	bySender map[sender]*routerRow
	fresh    time.Duration // no row reaches routerAge before this instant
	limit    rateLimit
}

type routerRow struct {
	sender
	event.Heard
	packets     uint64
	first, last time.Duration
	received    time.Duration // its last advert that reached the instance
	known       bool          // a Heard arrived, so the MAC address is known
	formerMAC   [6]byte       // before its last change
	movedAt     time.Duration
	reject      vrrp.RejectReason
	rejected    string // for people
	rejectedAt  time.Duration
	missed      int // consecutive Heard events whose packets did not reach the instance

	judged, intrudes bool          // it appeared while a director was master, see suppresses
	since, spoke     time.Duration // its latest series of rejected adverts
}

// row finds or adds a sender. It runs for each rejected packet, so it must not scan the table: a worker
// that reads more slowly than a flood arrives loses the owner's adverts too.
func (c *routerTable) row(now time.Duration, key sender) *routerRow {
	c.age(now)
	if r := c.bySender[key]; r != nil {
		return r
	}
	if len(c.rows) >= maxRouters {
		c.evict(maxRouters / 8)
	}
	if c.bySender == nil {
		c.bySender = map[sender]*routerRow{}
	}
	r := &routerRow{sender: key, first: now, last: now}
	c.rows, c.bySender[key] = append(c.rows, r), r
	return r
}

// evict removes the n senders that have been silent longest.
func (c *routerTable) evict(n int) {
	times := make([]time.Duration, len(c.rows))
	for k, r := range c.rows {
		times[k] = r.last
	}
	slices.Sort(times)
	limit := times[n-1]
	ties := n - slices.Index(times, limit)
	c.remove(func(r *routerRow) bool {
		if r.last == limit {
			ties--
			return ties >= 0
		}
		return r.last < limit
	})
}

func (c *routerTable) remove(which func(*routerRow) bool) {
	c.rows = slices.DeleteFunc(c.rows, func(r *routerRow) bool {
		gone := which(r)
		if gone {
			delete(c.bySender, r.sender)
		}
		return gone
	})
}

// left reports whether a sender no longer uses its VRID.
func (r *routerRow) left(now time.Duration) bool {
	return r.known && r.Priority == vrrp.PriorityStop && now-r.last >= leftAfter
}

func (c *routerTable) age(now time.Duration) {
	if now <= c.fresh {
		return
	}
	c.remove(func(r *routerRow) bool { return now-r.last > routerAge })
	c.fresh = now + routerAge
	for _, r := range c.rows {
		c.fresh = min(c.fresh, r.last+routerAge)
	}
}

// alternatesWithin is how long, beyond a few advert intervals, one of two senders may go unreported.
const alternatesWithin = 2 * time.Second

func (e *Elector) heard(ev event.Heard) {
	key := sender{vridKey{ev.Interface, ev.VRID, ev.Src.Is6()}, ev.Src}
	r := e.routers.row(e.now, key)
	before, again := r.last, r.known
	// A router with a virtual MAC address also uses its own, see advertMAC.
	changed := r.known && r.MAC != ev.MAC && e.isVirtualMAC(key.vridKey, r.MAC) == e.isVirtualMAC(key.vridKey, ev.MAC)
	was := r.MAC
	r.Heard, r.known, r.last = ev, true, e.now
	r.VIPs = slices.Clone(ev.VIPs)
	r.packets += ev.Packets
	// A new address may be that of a replaced host, and a late return that of a bond which changes its card.
	if changed && ev.MAC == r.formerMAC && e.now-r.movedAt <= alternatesWithin+3*ev.Interval {
		e.recordCondition(event.Condition{Kind: event.EventVRRPMoved, Subject: ev.Interface, Peer: ev.Src.String(),
			MAC: MAC(ev.MAC),
			Text: fmt.Sprintf(
				"duplicate IP address: adverts from %s alternate between MAC addresses %s and %s",
				ev.Src, MAC(was), MAC(ev.MAC)),
			Todo: "change the IP address of one of the two hosts" + e.forgeryRemedy(e.index.byVRID[key.vridKey])},
			evidenceKeep, evidenceRipe)
	}
	if changed {
		r.formerMAC, r.movedAt = was, e.now
		if more, ok := e.routers.limit.allows(e.now, subject{kind: "moved", where: ev.Interface,
			src: ev.Src}); ok {
			e.report(event.Entry{Event: event.EventVRRPMoved, Warn: true, Detail: fmt.Sprintf(
				"the VRRP router %s (virtual_router_id %d on %s) now has MAC address %s instead of %s; "+
					"either its IP address has moved, or two hosts use it%s",
				ev.Src, ev.VRID, ev.Interface, MAC(ev.MAC), MAC(was), more)})
		}
	}
	e.otherVRID(r)
	if i := e.index.byVRID[key.vridKey]; i != nil {
		if l := e.links[ev.Interface]; l != nil && ev.Src == i.source && ev.MAC != l.MAC {
			e.recordCondition(event.Condition{Kind: event.EventVRRPDuplicate, Subject: i.cfg.Name, Critical: true,
				MAC: MAC(ev.MAC),
				Text: fmt.Sprintf("another host (%s) sends adverts from this director's IP address %s",
					MAC(ev.MAC), ev.Src),
				Todo: "change the IP address of one of the two hosts" + e.forgeryRemedy(i)}, evidenceKeep, 0)
			if more, ok := e.routers.limit.allows(e.now, subject{kind: "source", where: ev.Interface,
				src: ev.Src}); ok {
				e.report(event.Entry{Instance: i.cfg.Name, Event: event.EventVRRPDuplicate, Warn: true,
					Detail: fmt.Sprintf(
						"%s on %s sends adverts from this director's IP address %s: change the IP address "+
							"of one of the two hosts%s",
						MAC(ev.MAC), ev.Interface, ev.Src, more)})
			}
		}
		if !again || e.now-before > HeardEvery*3/2 {
			if _, ok := e.routers.limit.allows(e.now, subject{kind: "owner", where: ev.Interface,
				vrid: ev.VRID,
				src:  ev.Src}); ok {
				e.masters.changes++ // status compares which director hears which router
			}
		}
		e.recordUnreceivable(r)
		if again {
			e.filtered(i, r, before)
		}
		e.conflict(i, r)
		i.ownerHeard(e, ev)
	}
}

// forgeryRemedy returns the advice for adverts that may be forged.
func (e *Elector) forgeryRemedy(i *instance) string {
	if i == nil || i.cfg.AuthHMAC != nil || len(e.peers.Members) == 0 {
		return ""
	}
	return "; if the adverts are forged, push a configuration with cluster { sign_adverts on }"
}

// filtered detects adverts that reach the interface but not the instance. The cause is this host's
// firewall, the most common reason for two masters, and the socket reports no error. A single miss may be
// congestion.
func (e *Elector) filtered(i *instance, r *routerRow, before time.Duration) {
	s, l := i.socket(), e.links[r.iface]
	// The kernel drops packets for an address that is gone.
	ours := r.Dst == s.Group || !s.Group.IsValid() && r.Dst == e.source(i)
	ours = ours && r.Heard.Src != i.source // and packets from its own addresses
	listens := i.started && i.m.State() != vrrp.Fault && l != nil && l.notListening[s] == ""
	if !ours || !listens || s.AH != (r.Auth == vrrp.AuthAH) {
		r.missed = 0
		return
	}
	if before <= i.listensSince {
		before = 0 // the instance could not have received that advert
	}
	// The monitor does not check signatures. With auth_hmac an advert is therefore believed only while
	// this director has no majority, which cannot be forged.
	believed := e.peers.Members.Name(r.Heard.Src) != "" && (i.cfg.AuthHMAC == nil || e.peers.Members[0].Doubtful)
	if believed && e.now-i.rx.at > i.m.MasterInterval()*3/2 { // else the previous advert arrived
		dropped := peers.AdvertDropped{Sender: r.Heard.Src, Priority: r.Priority}
		if i.rx.at < before {
			dropped.Evidence = filteredHow
		}
		i.react(e, dropped)
	}
	if i.rx.at >= before {
		r.missed = 0
		return
	}
	if r.missed++; r.missed < 2 || e.now-i.rx.at < filteredAfter {
		return
	}
	both := ""
	if i.m.State() == vrrp.Master {
		both = ", which risks split brain"
	}
	if believed {
		i.react(e, peers.BetterMaster{Master: r.Heard.Src, Priority: r.Priority, Evidence: filteredHow})
	}
	e.recordCondition(event.Condition{Kind: event.EventVRRPFiltered, Subject: i.cfg.Name, Peer: r.Heard.Src.String(),
		Case: event.CaseFirewall,
		Text: fmt.Sprintf("this host's firewall (or rp_filter) drops adverts from %s on %s",
			r.Heard.Src, r.iface), Todo: LetThrough}, evidenceKeep, 0)
	if more, ok := e.routers.limit.allows(e.now, subject{kind: "filtered", where: r.iface, vrid: r.vrid}); ok {
		e.report(event.Entry{Instance: i.cfg.Name, Event: event.EventVRRPFiltered, Warn: true,
			Facts: event.Facts{Facts: vrrp.Facts{Peer: r.Heard.Src}}, Detail: fmt.Sprintf(
				"adverts from %s arrive on %s, but this host's firewall (or rp_filter) drops them%s; %s%s",
				r.Heard.Src, r.iface, both, LetThrough, more)})
	}
}

const filteredHow = "the owner's adverts do arrive on the interface, but the firewall or rp_filter then drops them"

// recordUnreceivable records adverts that no instance receives, see cannotReceive.
func (e *Elector) recordUnreceivable(r *routerRow) {
	var first *instance
	var reject vrrp.RejectReason
	var why string
	for _, i := range e.instances {
		if i.key() != r.vridKey {
			continue
		}
		reason, text := i.cannotReceive(r.Heard)
		if reason == 0 {
			return
		}
		if first == nil {
			first, reject, why = i, reason, text
		}
	}
	if first == nil {
		return
	}
	if first.rx.missed == nil {
		first.rx.missed = map[vrrp.RejectReason]uint64{}
	}
	first.rx.missed[reject] += r.Heard.Packets
	r.reject, r.rejected, r.rejectedAt = reject, why, e.now
}

// refused records a rejected advert and returns its sender's row, or nil. The sender's MAC address and
// VIPs may become known only a moment later.
func (e *Elector) refused(i *instance, n vrrp.Note) *routerRow {
	i.rx.refused++
	if n.Reject == vrrp.RejectStranger {
		i.rx.foreign++
	}
	if ev, is := e.causes.Event.(event.Received); is {
		if vrid, _, ok := ev.Packet.VRID(); ok && vrid != i.key().vrid {
			return nil // it was for the VRID of another generation
		}
	}
	if !n.Src.IsValid() {
		return nil
	}
	r := e.routers.row(e.now, sender{i.key(), n.Src})
	r.reject, r.rejected, r.rejectedAt, r.last = n.Reject, n.Detail, e.now, e.now
	e.conflict(i, r)
	return r
}

func (e *Elector) looped(ev event.Looped) {
	e.recordCondition(event.Condition{Kind: event.EventVRRPLooped, Subject: ev.Interface, MAC: MAC(ev.MAC),
		Text: fmt.Sprintf("this director receives frames from its own MAC address (%s): there is a network "+
			"loop, a mirror "+
			"port or a duplicate MAC address", MAC(ev.MAC)),
		Todo: "find the switch port of " + MAC(ev.MAC)}, evidenceKeep, evidenceRipe)
	if more, ok := e.routers.limit.allows(e.now, subject{kind: "loop", where: ev.Interface}); ok {
		e.report(event.Entry{Event: event.EventVRRPLooped, Warn: true, Detail: fmt.Sprintf(
			"this director receives frames from its own MAC address (%s) on %s%s: there is a network loop, a "+
				"mirror port or "+
				"a duplicate MAC address", MAC(ev.MAC), ev.Interface, more)})
	}
}

// Census lists the routers heard in the last minutes, sorted by interface, family, VRID and address.
func (e *Elector) Census(now time.Duration) []HeardRouter {
	now = max(now, e.now)
	e.routers.age(now)
	out := make([]HeardRouter, 0, len(e.routers.rows))
	for _, r := range e.routers.rows {
		h := HeardRouter{Interface: r.iface, VRID: int(r.vrid), Family: "ipv4", Address: r.src,
			Version: int(r.Version), Priority: int(r.Priority),
			Interval: r.Interval, Auth: r.Auth.String(), VIPs: []string{}, Packets: r.packets,
			Ours:    e.index.byVRID[r.vridKey] != nil,
			Left:    r.left(now),
			Silent:  e.fellSilent(r, now),
			FirstAt: r.first, LastAt: r.last}
		if i := e.index.byVRID[r.vridKey]; i != nil && i.rx.from == r.src {
			h.LastAt = max(r.last, i.rx.at) // the monitor reports only every HeardEvery
		}
		if r.v6 {
			h.Family = "ipv6"
		}
		if r.known {
			h.MAC = MAC(r.MAC)
		}
		if r.reject != 0 && h.Ours && e.now-r.rejectedAt <= reportEvery {
			h.Rejected = r.reject.String()
		}
		for _, v := range r.VIPs {
			h.VIPs = append(h.VIPs, v.String())
		}
		out = append(out, h)
	}
	slices.SortFunc(out, func(a, b HeardRouter) int {
		return cmp.Or(cmp.Compare(a.Interface+a.Family, b.Interface+b.Family), a.VRID-b.VRID, a.Address.Compare(b.Address))
	})
	return out
}

// MAC formats a MAC address.
func MAC(m [6]byte) string {
	return fmt.Sprintf("%02x:%02x:%02x:%02x:%02x:%02x", m[0], m[1], m[2], m[3], m[4], m[5])
}

// words lists the first few addresses and counts the rest.
func words(list []netip.Addr) string {
	const most = 8
	var shown []string
	for _, a := range list[:min(len(list), most)] {
		shown = append(shown, a.String())
	}
	text := cmp.Or(strings.Join(shown, ", "), "no addresses")
	if len(list) > most {
		text += fmt.Sprintf(" and %d more", len(list)-most)
	}
	return text
}
