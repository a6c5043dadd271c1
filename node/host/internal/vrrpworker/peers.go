package vrrpworker

import (
	"net/netip"
	"slices"
	"time"

	"quorate/cluster/holder"
	"quorate/internal/program/control"
	"quorate/node"
	"quorate/node/host/clock"
	"quorate/node/host/frame"
	"quorate/node/host/lookout"
	"quorate/node/host/supervisor"
)

// peers sends the machine's peer queries and lease requests through the cluster worker.
type peers struct {
	conn    *supervisor.Conn
	post    func(any)
	index   func(iface string) int
	inVRF   map[string]bool // by interface
	pinger  lookout.Echoes
	pending []node.PeerQuery // queries of the current step
	want    holder.Want      // the latest lease request
	cards   frame.Cards      // used by replied only
}

// setVRF records whether an interface is in a VRF, where only a socket that is bound to it reaches the
// master.
func (p *peers) setVRF(iface string, in bool) {
	if p.inVRF == nil {
		p.inVRF = map[string]bool{}
	}
	p.inVRF[iface] = in
}

// replied passes the peers' replies to the machine. It runs outside the event loop.
func (p *peers) replied(list []node.PeerReply) {
	for _, t := range list {
		for k := range t.Seen {
			t.Seen[k].Own = p.cards.Own(t.Seen[k].MAC, clock.Instant())
		}
		p.post(t)
	}
}

// flush sends the pending queries, batched so that all instances of a dead master go together. Lost
// queries are not repeated, since nothing waits for them.
func (p *peers) flush() {
	if len(p.pending) == 0 {
		return
	}
	list := p.pending
	p.pending = nil
	p.send(slices.DeleteFunc(slices.Clone(list), func(q node.PeerQuery) bool { return q.Routine }))
	type target struct {
		addr  netip.Addr
		scope int
	}
	owners := map[target][]node.PeerQuery{}
	for _, q := range list {
		if t := (target{addr: q.Owner}); q.Interface != "" {
			if q.Owner.IsLinkLocalUnicast() || p.inVRF[q.Interface] {
				t.scope = p.index(q.Interface)
			}
			owners[t] = append(owners[t], q)
		}
	}
	for t, queries := range owners {
		p.ping(t.addr, t.scope, queries)
	}
}

func (p *peers) send(list []node.PeerQuery) {
	for part := range slices.Chunk(list, control.MaxWitness) {
		_ = p.conn.Send(supervisor.Message{Kind: supervisor.KindWitness, Worker: "vrrp",
			Witness: part})
	}
}

const (
	// pingTimeout is how long a reply is useful at an advert interval of one second.
	pingTimeout = 500 * time.Millisecond
	// pingHeadStart is how long a routine query waits for a ping reply that makes it unnecessary. A
	// ping involves one process and a query four.
	pingHeadStart = 50 * time.Millisecond
)

// ping pings the master that the queries are about. A missing reply proves nothing.
func (p *peers) ping(owner netip.Addr, scope int, queries []node.PeerQuery) {
	routine := slices.DeleteFunc(slices.Clone(queries), func(q node.PeerQuery) bool { return !q.Routine })
	unanswered := time.AfterFunc(pingHeadStart, func() { p.send(routine) })
	_ = p.pinger.Ping(owner, scope, pingTimeout, func() {
		unanswered.Stop()
		for _, q := range queries {
			p.post(node.PingReply{ID: q.ID})
		}
	})
}

// requestLeases sends the wanted leases. Housekeeping repeats it, because a message may be lost.
func (p *peers) requestLeases() {
	if p.want.Number != 0 {
		_ = p.conn.Send(supervisor.Message{Kind: supervisor.KindLeases, Worker: "vrrp",
			Want: &p.want})
	}
}
