package flows

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"quorate/cluster"
	"quorate/internal/harness/testenv"
	"quorate/ipvs/connsync"
)

// many returns connections of different clients.
func many(from, n int, state uint16) (list []connsync.Conn) {
	for k := from; k < from+n; k++ {
		c := conn(0, vip, state)
		c.Client = netip.AddrPortFrom(netip.AddrFrom4([4]byte{100, byte(k >> 16), byte(k >> 8), byte(k)}), 5000)
		list = append(list, c)
	}
	return list
}

// TestJoin: who comes late gets everything, in pieces that the workers and the kernel can take.
func TestJoin(t *testing.T) {
	w := newWorld(t, nil, "d1")
	d1 := w.directors[0]
	d1.takes(vip, true)
	d1.says(many(0, 50_000, 1)...)
	w.run(time.Second)
	w.add("d2")
	w.run(time.Second)
	if d2 := w.directors[1]; !d2.caught || len(d2.kernel) != 50_000 {
		t.Errorf("caught up %v, %d connections", d2.caught, len(d2.kernel))
	}
	w.equal()
}

// TestOverload: while nothing can be told, memory stays bounded. Signs of life are given up first,
// new connections then, and the end of one is told.
func TestOverload(t *testing.T) {
	testenv.Heavy(t)
	w := newWorld(t, nil, "d1")
	d := w.directors[0]
	d.takes(vip, true)
	known := many(0, 50_000, 1)
	d.says(known...)
	w.run(time.Second)
	d.cut()
	w.commit(logged{data: elapsed(10 * time.Minute).encode()})
	apply(t, d.table, elapsed(10*time.Minute).encode())

	d.says(known...)
	w.run(0)
	if n := d.relay.Waiting(vip); n != 50_000 {
		t.Fatalf("%d signs of life wait", n)
	}
	d.says(many(1_000_000, 220_000, 1)...)
	w.run(0)
	if got, want := d.relay.Drops(), (Drops{Refreshes: 50_000, New: 20_000}); got != want ||
		d.relay.Waiting(vip) != maxQueued {
		t.Errorf("%+v, %d wait; want %+v", got, d.relay.Waiting(vip), want)
	}
	for k := range known {
		known[k].State = 5
	}
	d.says(known...)
	w.run(0)
	if n := d.relay.Waiting(vip); n != 250_000 || d.relay.Drops().Closed != 0 {
		t.Errorf("%d wait, %+v", n, d.relay.Drops())
	}
}

// TestFloodWaits: while more comes than can be told, connections that are established go first.
func TestFloodWaits(t *testing.T) {
	testenv.Heavy(t)
	w := newWorld(t, nil, "d1")
	d := w.directors[0]
	d.takes(vip, true)
	w.run(time.Second)
	d.cut()
	flood := many(0, 210_000, 0)
	for k := range flood {
		if flood[k].Protocol = 17; k%2 == 0 {
			flood[k].Protocol, flood[k].State = 6, 4 // FIN_WAIT
		}
	}
	honest := many(1_000_000, 1000, 1)
	d.says(many(0, 5000, 1)...) // of which each second one closes at once
	d.says(flood[:200_000]...)
	d.says(honest...)
	d.says(flood[200_000:]...)
	w.run(0)
	if got, want := d.relay.Drops(), (Drops{New: 13_500}); got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
	d.join()
	for w.table.Len() == 0 { // after the first batch, that is
		w.run(1)
	}
	for _, c := range honest {
		if known, _ := w.table.Known(entry(t, c)); !known {
			t.Fatalf("%v is not among the first %d", c.Client, w.table.Len())
		}
	}
}

// TestFlood: who floods a service with connections of one packet, or with some that look open,
// crowds out nobody who uses his, whether he was there before or not.
func TestFlood(t *testing.T) {
	for _, flood := range []struct {
		protocol uint8
		state    uint16
		timeout  uint32
	}{{protocol: 17, timeout: 300}, {6, 1, 900}, {6, 4, 120}} {
		table, restored := owned(t, vip), NewTable(2)
		table.most, restored.most = 10_000, 10_000
		seq := uint64(0)
		tell := func(list []connsync.Conn) {
			seq++
			p := part{vip: vip, epoch: 1, seq: seq, count: len(list)}
			for _, c := range list {
				p.entries = connsync.AppendEntry(p.entries, entry(t, c))
			}
			for _, e := range [][]byte{(&batch{from: "d1", parts: []part{p}}).encode(),
				elapsed(time.Second).encode()} {
				apply(t, table, e)
				if restored.Len() > 0 {
					apply(t, restored, e)
				}
			}
		}
		honest := many(1_000_000, 1000, 1)
		for second := range 100 {
			if second == 50 {
				if err := restored.Restore(table.Freeze()()); err != nil {
					t.Fatal(err)
				}
				restored.most = table.most
			}
			if second%10 == 0 {
				tell(honest[:500+5*second]) // one after the other comes
			}
			attack := many(500*second, 500, flood.state)
			for k := range attack {
				attack[k].Protocol, attack[k].Timeout = flood.protocol, flood.timeout
			}
			tell(attack)
		}
		missing := 0
		for _, c := range honest[:950] {
			if known, _ := table.Known(entry(t, c)); !known {
				missing++
			}
		}
		if missing > 0 || table.Len() != table.most || table.Full() == 0 {
			t.Errorf("protocol %d: %d of 950 connections are missing among %d, %d gave way", flood.protocol,
				missing, table.Len(), table.Full())
		}
		if a, b := table.VIP(vip), restored.VIP(vip); a != b {
			t.Errorf("directors differ: %+v, %+v", a, b)
		}
	}
}

// TestManyAddresses: a table that is full of addresses forgets those that have no connections, and
// never gives one an epoch twice.
func TestManyAddresses(t *testing.T) {
	table := NewTable(1)
	addr := func(k int) netip.Addr { return netip.AddrFrom4([4]byte{10, 1, byte(k >> 8), byte(k)}) }
	for k := range maxVIPs - 1 {
		apply(t, table, claim{from: "d1", vips: []claimed{{addr(k), 0}}}.encode())
	}
	apply(t, table, claim{from: "d2", vips: []claimed{{addr(0), 1}}}.encode())
	c := conn(1, addr(1), 1)
	apply(t, table, (&batch{from: "d1",
		parts: []part{{vip: addr(1), epoch: 1, seq: 1, count: 1, entries: entry(t, c)}}}).encode())

	apply(t, table, claim{from: "d1", vips: []claimed{{vip, 0}, {addr(0), 0}}}.encode())
	if n := len(table.VIPs()); n != 4 { // with the one that stands for the rest
		t.Errorf("%d addresses", n)
	}
	if v := table.VIP(addr(0)); v.Epoch <= 2 || v.Owner != "d1" {
		t.Errorf("an address that was forgotten: %+v", v)
	}
	if v := table.VIP(addr(1)); v.Conns != 1 || v.Epoch != 1 {
		t.Errorf("an address with a connection: %+v", v)
	}
}

// TestForeign: nobody can tell of connections of an address that is another's.
func TestForeign(t *testing.T) {
	table := owned(t, vip)
	other := entry(t, conn(1, netip.MustParseAddr("10.0.0.101"), 1))
	own := entry(t, conn(1, vip, 1))
	for _, b := range []batch{
		{from: "d1", parts: []part{{vip: vip, epoch: 1, seq: 1, count: 1, entries: other}}},
		{from: "d2", parts: []part{{vip: vip, epoch: 1, seq: 1, count: 1, entries: own}}},
		{from: "d1", parts: []part{{vip: vip, epoch: 1, seq: 1, count: 1, entries: own}}},
		{from: "d2", parts: []part{{seq: 1, count: 1, entries: own}}},
	} {
		e := cluster.Entry{Data: b.encode(), By: &cluster.Member{Name: "d2"}}
		if err := table.Check(e); err == nil && b.parts[0].vip.IsValid() {
			t.Errorf("d2 may say %+v", b)
		}
		if b.from == "d2" {
			if _, err := table.Apply(e); err != nil {
				t.Error(err)
			}
		}
	}
	if table.Len() != 0 {
		t.Error(fmt.Sprint("there are connections: ", table.Len()))
	}
}
