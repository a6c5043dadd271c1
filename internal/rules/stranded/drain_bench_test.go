package stranded

import (
	"net/netip"
	"slices"
	"testing"
	"time"
)

const testDrainTime = time.Minute

var drainSite = Site{VIPs: []VIP{{Addr: vip4, Instance: "WEB", Link: "eth0", DrainTime: testDrainTime},
	{Addr: vip6, Instance: "WEB", Link: "eth0", DrainTime: testDrainTime}}}

// drainKernel is the part of a director's kernel that drain_connections uses.
type drainKernel struct {
	ready     Readiness
	kept      map[netip.Addr]bool
	passed    map[netip.Addr]map[Conn]bool // a VIP without a table is missing
	listening []VIP
	progress  []Progress

	flow       Flow // of each VIP
	keepFails  Cause
	refuses    bool // every Forward
	scanFails  bool
	dropsTests bool     // on their way to this host
	isSlow     bool     // changes of nftables wait in queued
	queued     []func() // in order
}

// newDrainBench returns a pair whose paths are tested. d1 has the VIPs, and some connections to each.
func newDrainBench(t *testing.T, prepare func(*bench)) (*bench, []Conn) {
	b := newBench(t, 1, drainSite)
	for k, d := range []*director{b.d1, b.d2} {
		d.ready = Readiness{Port: MAC{2, 5: byte(k + 1)}}
		d.kept, d.passed = map[netip.Addr]bool{}, map[netip.Addr]map[Conn]bool{}
	}
	conns := slices.Concat(testConns(vip4, 0, 3), testConns(vip6, 0, 2))
	b.connect(b.d1, slices.Clone(conns))
	if prepare != nil {
		prepare(b)
	}
	b.run(5 * time.Second)
	return b, conns
}

// move is a planned move.
func (b *bench) move(from, to *director) {
	b.become(to, Serving)
	b.become(from, Relieved)
}

// restart replaces a director's worker, which finds some state in the kernel.
func (b *bench) restart(d *director, life uint64, s Standing, found Readiness) {
	d.Machine, d.dead = New(life), false
	b.step(d, Configure{Site: drainSite, Found: Inspection{vip4: found, vip6: found}})
	b.become(d, s)
}

func (b *bench) actForDrain(d *director, a Action) {
	switch a := a.(type) {
	case Inspect:
		b.post(d, Inspection{vip4: d.ready, vip6: d.ready})
	case Listen:
		d.listening = a.VIPs
	case SendTest:
		to := map[*director]*director{b.d1: b.d2, b.d2: b.d1}[d]
		isAwaited := slices.ContainsFunc(to.listening, func(v VIP) bool { return v.Addr == a.VIP.Addr })
		if isAwaited && a.To == to.ready.Port && !to.dropsTests {
			b.post(to, TestArrived{a.VIP.Addr, d.ready.Port})
		}
	case Keep:
		if d.kept[a.VIP.Addr] = true; d.keepFails != "" {
			b.post(d, NotKeeping{a.VIP.Addr, d.keepFails})
		}
	case Unkeep:
		delete(d.kept, a.VIP.Addr)
		d.sockets = slices.DeleteFunc(d.sockets, func(c Conn) bool { return a.Closes && c.VIP() == a.VIP.Addr })
	case Forward:
		d.inOrder(func() { b.post(d, Forwarded{a.VIP.Addr, !d.applies(a)}) })
	case Unforward:
		d.inOrder(func() { delete(d.passed, a.VIP) })
	case Progress:
		d.progress = append(d.progress, a)
	}
}

func (k *drainKernel) inOrder(change func()) {
	if k.queued = append(k.queued, change); !k.isSlow {
		k.commit()
	}
}

func (k *drainKernel) commit() {
	for _, change := range k.queued {
		change()
	}
	k.queued = nil
}

func (k *drainKernel) applies(a Forward) bool {
	vip := a.VIP.Addr
	if k.refuses || k.passed[vip] == nil && !a.Rewrite {
		return false
	}
	if k.passed[vip] == nil {
		k.passed[vip] = map[Conn]bool{}
	}
	for _, p := range a.To {
		for _, c := range p.Conns {
			k.passed[vip][c] = true
		}
	}
	return true
}

// drained fails unless d1 serves exactly some connections through d2.
func (b *bench) drained(conns []Conn) {
	b.t.Helper()
	for _, c := range conns {
		isServed := b.d1.kept[c.VIP()] && slices.Contains(b.d1.sockets, c)
		if isPassed := b.d2.passed[c.VIP()][c]; !b.open[c] || !isServed || !isPassed {
			b.t.Fatalf("%v: open %t, served %t, passed on %t", c.Client(), b.open[c], isServed, isPassed)
		}
	}
	if n := len(b.d2.passed[vip4]) + len(b.d2.passed[vip6]); n != len(conns) {
		b.t.Fatalf("%d connections are passed on, want %d", n, len(conns))
	}
}
