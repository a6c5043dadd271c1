package flows

import (
	"slices"
	"testing"
	"time"

	"quorate/cluster"
	"quorate/ipvs/connsync"
)

// TestFailover: what goes through one director is in the kernels of the others, survives it, and a
// director that comes later has all before it may take the address.
func TestFailover(t *testing.T) {
	w := newWorld(t, nil, "d1", "d2")
	d1, d2 := w.directors[0], w.directors[1]
	d1.takes(vip, true)
	var list []connsync.Conn
	for k := range 1000 {
		list = append(list, conn(k, vip, 1))
	}
	d1.says(list...)
	w.run(100 * time.Millisecond)
	if len(d2.kernel) != 1000 {
		t.Fatalf("the other kernel has %d connections", len(d2.kernel))
	}

	d1.crash()
	d2.takes(vip, true)
	w.run(2 * time.Second)
	if v := d2.table.VIP(vip); v.Owner != "d2" || v.Epoch != 2 || v.Conns != 1000 {
		t.Errorf("after the failover: %+v", v)
	}
	d2.says(conn(1, vip, 4), conn(2000, vip, 1))
	w.run(100 * time.Millisecond)

	d1.boot()
	w.run(100 * time.Millisecond)
	if !d1.caught || len(d1.kernel) != 1001 {
		t.Errorf("the one that came later: caught up %v, %d connections", d1.caught, len(d1.kernel))
	}
	w.equal()
}

// TestLateWord: what a former owner says after another has claimed the address changes nothing.
func TestLateWord(t *testing.T) {
	w := newWorld(t, nil, "d1", "d2")
	d1, d2 := w.directors[0], w.directors[1]
	d1.takes(vip, true)
	d1.says(conn(1, vip, 1))
	w.run(100 * time.Millisecond)
	late := &batch{from: "d1",
		parts: []part{{vip: vip, epoch: 1, seq: 9, count: 1, entries: entry(t, conn(1, vip, 1))}}}
	d1.takes(vip, false)
	d2.takes(vip, true)
	w.run(2 * time.Second)
	d2.says(conn(1, vip, 6)) // the connection is closed
	w.run(100 * time.Millisecond)
	w.commit(logged{data: late.encode()})
	w.run(time.Second)
	if _, same := d2.table.Known(entry(t, conn(1, vip, 6))); !same || d2.table.Len() != 1 {
		t.Errorf("a former owner has changed the table of %d connections", d2.table.Len())
	}
}

// TestCutOffOwner: an owner that was cut off has words left from before another one had the
// address. Whoever of them has it in the end, and whether the group sends the log or a snapshot: a
// connection that the other one has closed stays closed.
func TestCutOffOwner(t *testing.T) {
	for _, snapshot := range []bool{false, true} {
		for _, back := range []bool{false, true} {
			w := newWorld(t, nil, "d1", "d2")
			d1, d2 := w.directors[0], w.directors[1]
			d1.takes(vip, true)
			d1.says(conn(1, vip, 1))
			w.run(100 * time.Millisecond)
			d1.cut()
			again := conn(1, vip, 1)
			again.Timeout = 2000 // so that it is told again
			d1.says(again)
			d2.takes(vip, true)
			w.run(2 * time.Second)
			d2.says(conn(1, vip, 6))
			w.run(100 * time.Millisecond)
			if snapshot {
				d1.join()
			} else {
				d1.group = w.group
				d1.catchUp()
				d1.step(Joined{})
			}
			if back {
				d2.takes(vip, false)
			} else {
				d1.takes(vip, false)
			}
			w.run(5 * time.Second)
			if _, same := d2.table.Known(entry(t, conn(1, vip, 6))); !same {
				t.Errorf("snapshot %v, back with the first owner %v: a closed connection is open again",
					snapshot, back)
			}
		}
	}
}

func entry(t testing.TB, c connsync.Conn) connsync.Entry {
	e, err := c.Entry()
	if err != nil {
		t.Fatal(err)
	}
	return e
}

// TestSnapshot: a table that is restored is equal to the last byte, and so is what both become.
func TestSnapshot(t *testing.T) {
	w := newWorld(t, nil, "d1")
	d1 := w.directors[0]
	d1.takes(vip, true)
	for k := range 10_000 {
		c := conn(k, vip, 1)
		c.Timeout = uint32(3 + k%20)
		d1.says(c)
	}
	w.run((10 + silence) * time.Second)
	later := w.copy(d1.table)
	for range 5 {
		e := cluster.Entry{Data: elapsed(3 * time.Second).encode()}
		for _, x := range []*Table{d1.table, later} {
			if _, err := x.Apply(e); err != nil {
				t.Fatal(err)
			}
		}
		if !slices.Equal(d1.table.Freeze()(), later.Freeze()()) {
			t.Fatal("snapshots differ")
		}
	}
	if n := later.Len(); n == 0 || n >= 10_000 {
		t.Errorf("%d connections are left", n)
	}
}

// After a split brain, the loser reports its connections even if the log takes seconds to accept its claim.
func TestLoserOfSplitBrainWaitsForTheLog(t *testing.T) {
	for _, election := range []time.Duration{time.Second, 5 * time.Second} {
		w, d1, d2 := pairWithOwner(t)
		w.rivals, w.leaderAt = true, w.now+3*time.Second+election
		d2.takes(vip, true)
		w.run(2 * time.Second)
		d2.says(many(0, 40, 1)...)
		w.run(time.Second)
		d2.takes(vip, false)
		if w.run(20 * time.Second); len(d1.kernel) != 40 {
			t.Errorf("after an election of %v, the owner has %d of 40 connections", election, len(d1.kernel))
		}
	}
}
