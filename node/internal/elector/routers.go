package elector

import (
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

// HeardRouter is one sender of adverts: a row of the census. Ours says that this director runs that
// VRID there too.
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
	Rejected  string        `json:"rejected,omitempty"` // why our instance refuses its adverts
	// Left: it said that it stops, and no other advert has come since. Its VRID is free.
	Left    bool          `json:"left,omitempty"`
	First   time.Time     `json:"first"` // stamped by the driver from FirstAt
	Last    time.Time     `json:"last"`
	FirstAt time.Duration `json:"-"`
	LastAt  time.Duration `json:"-"`
}

const (
	maxRouters = 1024                   // senders remembered; forged ones push out the longest silent, not memory
	routerAge  = 5 * time.Minute        // of silence, then a sender is forgotten
	leftAfter  = 10 * time.Second       // from its last word: a restart takes a few
	claimDelay = 200 * time.Millisecond // from a claim to its answer
	claimEvery = time.Second            // announcements that answer claims of one address
	claimRows  = 256                    // addresses whose claims are answered
)

// filteredAfter is how long an instance must have got nothing: a socket that overflows for a moment
// is no packet filter.
const filteredAfter = 5 * time.Second

// sender identifies a row.
type sender struct {
	vridKey
	src netip.Addr
}

// routerTable is who was heard, in the order of their first packet.
type routerTable struct {
	rows  []*routerRow
	limit rateLimit
}

type routerRow struct {
	sender
	event.Heard
	packets     uint64
	first, last time.Duration
	known       bool // a Heard came: the MAC is known
	reject      vrrp.RejectReason
	rejected    string // in words
	rejectedAt  time.Duration
	missed      int // how many Heard in a row none of whose packets came to the instance

	judged, intrudes bool          // whether it came while a director was owner, see outbids
	since, spoke     time.Duration // its latest series of refused adverts
}

func (c *routerTable) row(now time.Duration, key sender) *routerRow {
	c.age(now)
	for _, r := range c.rows {
		if r.sender == key {
			return r
		}
	}
	if len(c.rows) >= maxRouters {
		oldest := 0
		for k, r := range c.rows {
			if r.last < c.rows[oldest].last {
				oldest = k
			}
		}
		c.rows = slices.Delete(c.rows, oldest, oldest+1)
	}
	r := &routerRow{sender: key, first: now, last: now}
	c.rows = append(c.rows, r)
	return r
}

// left says whether a sender uses its VRID no more.
func (r *routerRow) left(now time.Duration) bool {
	return r.known && r.Priority == vrrp.PriorityStop && now-r.last >= leftAfter
}

func (c *routerTable) age(now time.Duration) {
	c.rows = slices.DeleteFunc(c.rows, func(r *routerRow) bool { return now-r.last > routerAge })
}

// heard takes news of a sender.
func (e *Elector) heard(ev event.Heard) {
	key := sender{vridKey{ev.Interface, ev.VRID, ev.Src.Is6()}, ev.Src}
	r := e.routers.row(e.now, key)
	before, again := r.last, r.known
	changed := r.known && r.MAC != ev.MAC
	was := r.MAC
	r.Heard, r.known, r.last = ev, true, e.now
	r.VIPs = slices.Clone(ev.VIPs)
	r.packets += ev.Packets
	if changed {
		e.recordCondition(event.Condition{Kind: event.EventVRRPMoved, Subject: ev.Interface, Peer: ev.Src.String(),
			MAC: MAC(ev.MAC),
			Text: fmt.Sprintf(
				"duplicate IP address: adverts from %s alternate between MAC addresses %s and %s",
				ev.Src, MAC(was), MAC(ev.MAC)),
			Todo: "change the IP address of one of the two hosts" + e.forged(e.index.byVRID[key.vridKey])},
			evidenceKeep, evidenceRipe)
		if more, ok := e.routers.limit.allows(e.now, subject{kind: "moved", where: ev.Interface,
			src: ev.Src}); ok {
			e.report(event.Entry{Event: event.EventVRRPMoved, Warn: true, Detail: fmt.Sprintf(
				"%s, which sends adverts for virtual_router_id %d on %s, now has MAC address %s instead of "+
					"%s: the IP address has moved, or two hosts use it%s",
				ev.Src, ev.VRID, ev.Interface, MAC(ev.MAC), MAC(was), more)})
		}
	}
	e.elsewhere(r)
	if i := e.index.byVRID[key.vridKey]; i != nil {
		if l := e.links[ev.Interface]; l != nil && ev.Src == i.source && ev.MAC != l.MAC {
			e.recordCondition(event.Condition{Kind: event.EventVRRPDuplicate, Subject: i.cfg.Name, Critical: true,
				MAC: MAC(ev.MAC),
				Text: fmt.Sprintf("another host (%s) sends adverts from this director's IP address %s",
					MAC(ev.MAC), ev.Src),
				Todo: "change the IP address of one of the two hosts" + e.forged(i)}, evidenceKeep, 0)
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
				e.masters.changes++ // status compares who hears whom
			}
		}
		e.unheard(r)
		if again {
			e.filtered(i, r, before)
		}
		e.conflict(i, r)
	}
}

// forged is what helps if nobody has that address by mistake.
func (e *Elector) forged(i *instance) string {
	if i == nil || i.cfg.AuthHMAC != nil || len(e.peers.Members) == 0 {
		return ""
	}
	return "; if the adverts are forged, push a configuration with cluster { sign_adverts on }"
}

// filtered notices adverts that the wire brings and the instance does not get: a packet filter of
// this host, the usual reason why two directors are owner at once. Nothing tells a socket of it.
// Once may be a moment's congestion.
func (e *Elector) filtered(i *instance, r *routerRow, before time.Duration) {
	s, l := i.socket(), e.links[r.iface]
	// the kernel drops what is for an address that has gone
	ours := r.Dst == s.Group || !s.Group.IsValid() && r.Dst == e.source(i)
	ours = ours && r.Heard.Src != i.source // nor does it take any from an address of this host
	if !ours || i.m.State() == vrrp.Fault || s.AH != (r.Auth == vrrp.AuthAH) ||
		l == nil ||
		l.notListening[s.Plain()] != "" ||
		!i.started {
		r.missed = 0
		return
	}
	// The signature is not looked at here: nobody forges that this director has lost the majority as well.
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
		Text: fmt.Sprintf("this host's firewall (or rp_filter) drops adverts from %s on %s",
			r.Heard.Src, r.iface), Todo: LetThrough}, evidenceKeep, 0)
	if more, ok := e.routers.limit.allows(e.now, subject{kind: "filtered", where: r.iface, vrid: r.vrid}); ok {
		e.report(event.Entry{Instance: i.cfg.Name, Event: event.EventVRRPFiltered, Warn: true, Detail: fmt.Sprintf(
			"adverts from %s arrive on %s, but this host's firewall (or rp_filter) drops them%s; %s%s",
			r.Heard.Src, r.iface, both, LetThrough, more)})
	}
}

const filteredHow = "this host's firewall (or rp_filter) drops that router's adverts"

// unheard notes adverts that no instance gets, because they travel another way than those of the
// virtual router they are for.
func (e *Elector) unheard(r *routerRow) {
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

// refused notes that an instance refused an advert, and returns what is known of its sender: nil
// without one. Who it is, with what, may be known by then or a moment later.
func (e *Elector) refused(i *instance, n vrrp.Note) *routerRow {
	i.rx.refused++
	if n.Reject == vrrp.RejectStranger {
		i.rx.foreign++
	}
	if ev, is := e.causes.Event.(event.Received); is {
		if vrid, _, ok := ev.Packet.VRID(); ok && vrid != i.key().vrid {
			return nil // it was for an id that members are about to leave, or to take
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
		Text: fmt.Sprintf("this director receives its own frames (%s): there is a network loop, a mirror "+
			"port or a duplicate MAC address", MAC(ev.MAC)),
		Todo: "find the switch port of " + MAC(ev.MAC)}, evidenceKeep, evidenceRipe)
	if more, ok := e.routers.limit.allows(e.now, subject{kind: "loop", where: ev.Interface}); ok {
		e.report(event.Entry{Event: event.EventVRRPLooped, Warn: true, Detail: fmt.Sprintf(
			"this director receives its own frames (%s) on %s%s: there is a network loop, a mirror port or "+
				"a duplicate MAC address", MAC(ev.MAC), ev.Interface, more)})
	}
}

// Census lists who was heard in the last minutes before an instant, by interface, family, id and
// address.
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
			FirstAt: r.first, LastAt: r.last}
		if i := e.index.byVRID[r.vridKey]; i != nil && i.rx.from == r.src {
			h.LastAt = max(r.last, i.rx.at) // the monitor tells every HeardEvery only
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
		if c := strings.Compare(a.Interface+a.Family, b.Interface+b.Family); c != 0 {
			return c
		}
		if a.VRID != b.VRID {
			return a.VRID - b.VRID
		}
		return a.Address.Compare(b.Address)
	})
	return out
}

// MAC is an Ethernet address in words.
func MAC(m [6]byte) string {
	return fmt.Sprintf("%02x:%02x:%02x:%02x:%02x:%02x", m[0], m[1], m[2], m[3], m[4], m[5])
}

func words(list []netip.Addr) string {
	const most = 8
	var b strings.Builder
	for k, a := range list {
		if k == most {
			fmt.Fprintf(&b, " and %d more", len(list)-most)
			break
		}
		if k > 0 {
			b.WriteString(", ")
		}
		b.WriteString(a.String())
	}
	if b.Len() == 0 {
		return "no addresses"
	}
	return b.String()
}
