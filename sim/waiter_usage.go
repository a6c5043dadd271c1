package sim

import (
	"net/netip"
	"slices"
	"time"

	"quorate/sim/internal/kernel"
	"quorate/sim/wire"
)

// usage is how a waiter uses its connections. Without drain_connections, it only has a name.
type usage struct {
	name     string
	isBusy   bool       // it sends a request at each look, which also stands for TCP's retransmissions
	lifetime wire.Range // after which it closes a connection that works
	port     uint16     // of all its connections, or 0
	vanishes bool       // it sometimes gives a connection up without a packet, as a NAT gateway does
	dice     *wire.Stream

	dials    uint32
	closesAt time.Duration
	closing  bool
}

// usagesFor returns the usages of a client's waiters for a VIP.
func (h *Host) usagesFor(vip netip.Addr) []usage {
	if !slices.ContainsFunc(h.w.members, func(d *daemon) bool { return d.drainTime(vip) > 0 }) {
		return []usage{{name: "idle"}}
	}
	long, port := wire.Range{Min: 15 * time.Second, Max: time.Minute}, 1024+uint16(len(h.w.waiters))
	usages := []usage{
		{name: "idle", lifetime: long},
		{name: "long", isBusy: true, lifetime: long},
		{name: "short", isBusy: true, lifetime: wire.Range{Max: time.Second}, port: port},
		{name: "pooled", isBusy: true, lifetime: wire.Range{Max: 8 * time.Second}, port: port + 1, vanishes: true},
	}
	for k := range usages {
		usages[k].dice = wire.NewStream(h.w.opt.Seed, "usage/"+h.Name+"/"+vip.String()+"/"+usages[k].name)
	}
	return usages
}

// drainTime returns the time of drain_connections in a director's file, or 0.
func (d *daemon) drainTime(vip netip.Addr) time.Duration {
	if d.conf == nil || len(d.conf.Cluster.DrainConnections) == 0 {
		return 0
	}
	for _, in := range d.conf.Instances {
		if in.Has(vip) {
			return d.conf.Cluster.DrainTime(in.Name)
		}
	}
	return 0
}

// begin prepares the next connection.
func (c *waiter) begin(d *kernel.Dialer) {
	if c.dice == nil {
		return
	}
	c.dials++
	c.closesAt, c.closing = c.h.w.Now()+c.dice.Between(c.lifetime), false
	d.Port, d.ISN, d.RetrySYN, d.Timeout = c.port, c.dials<<8, true, 4*Patience
}

// talk sends the next segment. A connection that hangs is never closed, so that L4 sees it.
func (c *waiter) talk() {
	if c.dice == nil || !c.conn.Connected() {
		return
	}
	now := c.h.w.Now()
	works := c.server == nil || now-c.answeredAt <= waiterLook
	if !c.isBusy && c.server != nil {
		works = c.hasSocket() && (c.server.k.Holds(c.vip) || slices.ContainsFunc(c.h.w.members, c.isFinishedVia))
	}
	isDue := !c.closing && now >= c.closesAt && works
	switch c.closing = c.closing || isDue; {
	case isDue && c.vanishes && c.dice.Below(4) == 0:
		c.conn.Close(kernel.Result{OK: true})
	case c.closing:
		c.conn.Send(wire.TCP{Seq: c.conn.Seq(), Flags: wire.FIN | wire.ACK}, nil)
	case c.isBusy:
		c.conn.Send(wire.TCP{Seq: c.conn.Seq(), Flags: wire.PSH | wire.ACK}, []byte("?"))
	}
}
