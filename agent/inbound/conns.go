package inbound

import (
	"context"
	"crypto/tls"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"

	"quorate/agent/identity"
	"quorate/cluster"
)

// Bounds of what comes to a member's port. Everybody is a stranger until the handshake has shown a
// key of the member list. A stranger beyond a bound does not wait outside: the oldest one of the
// busiest address is closed, so that whoever holds many connections open keeps only himself out.
const (
	maxStrangers   = 256 // a handshake takes some ten KiB
	MaxFromAddress = 128
	MaxOfMember    = 32
	MaxBodies      = 2 // of a member at once: each may take maxBody, and more once it is read
)

// Conns knows every connection to the member's port.
type Conns struct {
	mu    sync.Mutex
	conns []*Conn // the oldest first
	turns map[cluster.Key]chan struct{}
}

// Conn is one of them. It is forgotten when it is closed.
type Conn struct {
	net.Conn
	all  *Conns
	from netip.Addr  // for IPv6 the /64, which is what one host has
	key  cluster.Key // of a member or user; zero: a stranger
	user bool
	// it waits for an answer: a stranger with a valid join token, or a member that has asked for
	// its own removal
	kept bool
}

// droppable reports whether the connection counts towards the limits on strangers.
func (g *Conn) droppable() bool { return g.key == (cluster.Key{}) && !g.kept }

// Add lets a connection in and makes room for it.
func (d *Conns) Add(c net.Conn) *Conn {
	g := &Conn{Conn: c, all: d, from: identity.Source(c.RemoteAddr())}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.conns = append(d.conns, g)
	// of equals the one whose connections are older
	count, all, busiest := map[netip.Addr]int{}, 0, netip.Addr{}
	for _, o := range d.conns {
		if !o.droppable() {
			continue
		}
		all++
		if count[o.from]++; count[o.from] > count[busiest] {
			busiest = o.from
		}
	}
	switch {
	case count[g.from] > MaxFromAddress:
		d.dropOldest(func(o *Conn) bool { return o.droppable() && o.from == g.from })
	case all > maxStrangers:
		d.dropOldest(func(o *Conn) bool { return o.droppable() && o.from == busiest })
	}
	return g
}

// Identify notes that a connection has proved to hold a member's or a user's key.
func (d *Conns) Identify(g *Conn, k cluster.Key, user bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	g.key, g.user = k, user
	n := 0
	for _, o := range d.conns {
		if o.key == k {
			n++
		}
	}
	if n > MaxOfMember {
		d.dropOldest(func(o *Conn) bool { return o.key == k })
	}
}

// Keep lets a connection stay, whatever else comes, until end is called. What it asks next is
// judged anew.
func (d *Conns) Keep(g *Conn) (end func()) {
	set := func(stays bool) {
		d.mu.Lock()
		defer d.mu.Unlock()
		g.kept = stays
	}
	set(true)
	return func() { set(false) }
}

func (d *Conns) dropOldest(which func(*Conn) bool) {
	if i := slices.IndexFunc(d.conns, which); i >= 0 {
		_ = d.conns[i].Conn.Close()
		d.conns = slices.Delete(d.conns, i, i+1)
	}
}

// Turn waits until a member may send another request with a body. done ends that request.
func (d *Conns) Turn(ctx context.Context, k cluster.Key) (done func(), err error) {
	d.mu.Lock()
	if d.turns == nil {
		d.turns = map[cluster.Key]chan struct{}{}
	}
	c := d.turns[k]
	if c == nil {
		c = make(chan struct{}, MaxBodies)
		d.turns[k] = c
	}
	d.mu.Unlock()
	select {
	case c <- struct{}{}:
		return func() { <-c }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Sweep closes the connections of keys that are not trusted any more.
func (d *Conns) Sweep(trusted func(k cluster.Key, user bool) bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.turns, func(k cluster.Key, _ chan struct{}) bool { return !trusted(k, true) })
	d.conns = slices.DeleteFunc(d.conns, func(g *Conn) bool {
		drop := g.key != (cluster.Key{}) && !trusted(g.key, g.user) && !g.kept
		if drop {
			_ = g.Conn.Close()
		}
		return drop
	})
}

// Close implements net.Conn.
func (g *Conn) Close() error {
	g.all.mu.Lock()
	g.all.conns = slices.DeleteFunc(g.all.conns, func(o *Conn) bool { return o == g })
	g.all.mu.Unlock()
	return g.Conn.Close()
}

// inboundOf is what lies behind a TLS connection.
func Of(c net.Conn) (*Conn, bool) {
	t, ok := c.(*tls.Conn)
	if !ok {
		return nil, false
	}
	g, ok := t.NetConn().(*Conn)
	return g, ok
}
