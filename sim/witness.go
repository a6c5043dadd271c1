package sim

import (
	"encoding/json"
	"net/netip"
	"time"

	"quorate/cluster"
	"quorate/node"
	"quorate/sim/wire"
)

// What directors that are a cluster ask each other about owners, and answer. The real ones do so in
// a request over the same connections.
const (
	topicWitness   = "witness"
	topicTestimony = "testimony"
)

// askWitnesses asks the other members whether they hear an owner, or one of them.
func (h *Host) askWitnesses(a node.AskWitnesses) {
	if a.Interface != "" && a.Owner.Is4() {
		h.pinged++
		h.pings[h.pinged%uint16(len(h.pings))] = a.ID
		h.sendEcho(netip.Addr{}, a.Owner, wire.Echo{Type: wire.EchoRequest, ID: pingID, Seq: h.pinged})
	}
	for _, o := range h.w.members {
		if o != h && (a.Of == "" || a.Of == o.Name) {
			h.write(o, topicWitness, cluster.JSON(a))
		}
	}
}

// pingID marks pings of a director, which are not a client's.
const pingID = 0xffff

// ponged hands on that an owner has answered.
func (h *Host) ponged(seq uint16) {
	if h.works() {
		h.feed(node.Echoed{ID: h.pings[seq%uint16(len(h.pings))]})
	}
}

// testify answers another member. A process that stands still does not, and who asks does not wait.
func (h *Host) testify(to *Host, data []byte) {
	var q node.AskWitnesses
	if json.Unmarshal(data, &q) == nil && h.works() {
		h.write(to, topicTestimony, cluster.JSON(h.proc.m.Testify(h.mono(), q)))
		if q.Priority > 0 || q.Yielded > 0 {
			h.feed(node.Claims{AskWitnesses: q})
		}
		if q.Seek {
			h.feed(node.Sought{AskWitnesses: q})
		}
	}
}

// testified hands the answer on.
func (h *Host) testified(from *Host, data []byte) {
	var t node.Testimony
	if json.Unmarshal(data, &t) == nil && h.works() {
		t.From = from.Name
		h.feed(t)
	}
}

// seekSpan is for how long answers are looked for.
const seekSpan = time.Second

// seek asks a segment who has an address, as for duplicates (RFC 5227 1.1, RFC 4862 5.4.2).
func (h *Host) seek(p *process, a node.AskSegment) {
	n := h.nic(a.Interface)
	if n == nil {
		return
	}
	p.sought = h.w.now
	if a.Addr.Is6() {
		group := wire.SolicitedNode(a.Addr)
		h.w.transmit(h, n, h.w.build.ND(wire.MulticastMAC(group), n.mac, netip.IPv6Unspecified(), group,
			wire.ND{Target: a.Addr}))
		return
	}
	h.w.transmit(h, n, h.w.build.ARP(wire.Broadcast, n.mac, wire.ARP{Op: wire.ARPRequest, SenderMAC: n.mac,
		SenderIP: netip.IPv4Unspecified(), TargetIP: a.Addr}))
}
