package flows

import (
	"math/rand/v2"
	"net/netip"
	"testing"
	"time"

	"quorate/ipvs/connsync"
)

type packet int

const (
	handshake packet = iota
	ack
	fin
	rst
)

// ecmp is a world in which three directors serve the same VIPs. Its kernels follow the rules that
// TestActiveActive in ipvs/kernel shows.
type ecmp struct {
	*world
	a, b, c *director
}

func newECMP(t testing.TB, rng *rand.Rand) *ecmp {
	w := newWorld(t, rng)
	w.active = true
	w.add("a", "b", "c")
	w.run(3 * time.Second)
	return &ecmp{w, w.directors[0], w.directors[1], w.directors[2]}
}

// on returns c with real server n.
func on(c connsync.Conn, n uint16) connsync.Conn {
	c.Server = netip.AddrPortFrom(c.Server.Addr(), n)
	return c
}

func (w *world) key(c connsync.Conn) string { return string(appendKey(nil, entry(w, c))) }

// forward handles a packet with sloppy_tcp, and returns its real server. The scheduler's choice is in c.
func (d *director) forward(c connsync.Conn, p packet) uint16 {
	key := d.key(c)
	old, has := d.has(key)
	if has && (p != handshake || old.State != closed) {
		c = old
	}
	switch {
	case p == rst && !has:
		return 0
	case p == rst, p == fin && !has:
		c.State = closed
	case p == fin && c.State == established:
		c.State = finWait
	case p == handshake:
		c.State = established
	}
	c.Flags, c.Timeout = connsync.Inactive, map[uint16]uint32{established: 900, finWait: 120, closed: 10}[c.State]
	if c.State == established {
		c.Flags = 0
	}
	d.until[key] = d.now + time.Duration(c.Timeout)*time.Second
	if !has || c.State != old.State || d.saidAt[key] == 0 || d.now >= d.saidAt[key]+10*time.Second {
		d.says(c)
	}
	return c.Server.Port()
}

// freeze stops the workers, but not the kernel. Its reports arrive afterwards without their age.
func (d *director) freeze() (thaw func()) {
	d.trace("%s freezes", d.name)
	d.frozen = true
	return func() {
		d.trace("%s thaws", d.name)
		d.frozen = false
		for _, ev := range d.waiting {
			d.step(ev)
		}
		d.waiting = nil
		d.catchUp()
	}
}

// expect fails unless the table and the given kernels have c in a state.
func (w *ecmp) expect(c connsync.Conn, state uint16, kernels ...*director) {
	w.Helper()
	if row := w.table.row(entry(w, c)); row == nil {
		w.Fatalf("%v: the table lacks %v", w.now, c.Client)
	} else if row.State() != state || row.Server() != c.Server {
		w.Fatalf("%v: the table has %+v, want state %d on %v", w.now, row.Conn(), state, c.Server)
	}
	for _, d := range kernels {
		if got, ok := d.has(w.key(c)); !ok || got.State != state || got.Server != c.Server {
			w.Fatalf("%v: kernel %s has %+v (%v), want state %d on %v", w.now, d.name, got, ok, state, c.Server)
		}
	}
}

// settles lets two seconds pass, and then expects c everywhere.
func (w *ecmp) settles(c connsync.Conn, state uint16) {
	w.Helper()
	w.run(2 * time.Second)
	w.expect(c, state, w.directors...)
	w.equal()
}

// quiet fails if updates are still proposed although there is no traffic.
func (w *ecmp) quiet() {
	w.Helper()
	before := w.requests
	if w.run(20 * time.Second); w.requests != before {
		w.Fatalf("%d proposals without traffic", w.requests-before)
	}
}

// noteProgress does what the checker worker does after an injection.
func (d *director) noteProgress(a Inject) {
	if a.Rev > 0 {
		d.progress.Note(d.now, a.Rev)
		d.after(reportTakes, func() {
			if !d.frozen {
				d.progress.Tick(d.now)
			}
		})
	}
}
