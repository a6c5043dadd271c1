package flows

import (
	"testing"
	"time"

	"quorate/internal/harness/testenv"
	"quorate/ipvs/connsync"
)

// holds puts connections into a kernel, which does not report them.
func (d *director) holds(list []connsync.Conn) {
	for _, c := range list {
		key := string(appendKey(nil, entry(d, c)))
		d.kernel[key], d.until[key] = c, d.now+time.Duration(c.Timeout)*time.Second
	}
}

// Whatever loses the reports of idle connections, the backup has them when a Flush ends.
func TestLostReportsAreRepaired(t *testing.T) {
	for name, lose := range map[string]func(*director){
		"the cluster worker restarts": func(d *director) { d.stop(); d.start(true) },
		"the checker worker restarts": func(d *director) { d.step(d.host(true, true)); d.step(Programmed{}) },
		"a buffer overflows":          func(d *director) { d.step(Gap{}) },
		"a group starts from nothing": func(d *director) {
			d.world.table, d.log = NewTable(1), nil
			d.world.group++
			for _, o := range d.directors {
				o.join()
			}
		},
	} {
		w, d1, d2 := pairWithOwner(t)
		d1.holds(many(0, 1000, 1))
		lose(d1)
		d1.step(Flush{ID: 1})
		for end := w.now + time.Minute; d1.flushed == 0 && w.now < end; {
			w.run(10 * time.Millisecond)
		}
		if _, scanning := d1.relay.Scanning(); d1.flushed != 1 || scanning || len(d2.kernel) != 1000 {
			t.Errorf("%s: flushed %d, scanning %v, and the backup has %d connections", name, d1.flushed, scanning,
				len(d2.kernel))
		}
		scans := d1.scans
		if w.run(5 * time.Minute); d1.scans != scans || d2.scans != 0 {
			t.Errorf("%s: %d more scans on the owner, %d on the backup", name, d1.scans-scans, d2.scans)
		}
	}
}

// More connections open without quorum than the queue holds.
func TestOverflowIsRepaired(t *testing.T) {
	testenv.Heavy(t)
	w, d1, d2 := pairWithOwner(t)
	const n = maxQueued + 20_000
	d1.cut()
	d1.says(many(0, n, 1)...)
	w.run(time.Second)
	if state, scanning := d1.relay.Scanning(); !scanning || !state.Repair {
		t.Errorf("after %+v, scanning is %v: %+v", d1.relay.Drops(), scanning, state)
	}
	d1.join()
	w.run(time.Minute)
	if _, scanning := d1.relay.Scanning(); scanning || len(d2.kernel) != n {
		t.Errorf("scanning is %v, and the backup has %d of %d connections", scanning, len(d2.kernel), n)
	}
}

// A Flush ends when the marker has arrived and the earlier reports are in the table, although later ones
// never stop.
func TestFlushFollowsTheQueue(t *testing.T) {
	w, d1, _ := pairWithOwner(t)
	d1.cut()
	d1.says(many(0, 3*backlogConns, 1)...)
	d1.step(Flush{ID: 1})
	if w.run(5 * time.Second); d1.flushed != 0 {
		t.Fatal("it has flushed without quorum")
	}
	d1.join()
	for k := 1; d1.flushed == 0 && k < 100; k++ {
		d1.says(many(1_000_000*(k%2)+100_000+10*k, 10, 1)...)
		w.run(1)
	}
	last := entry(t, many(3*backlogConns-1, 1, 1)[0])
	if d1.flushed != 1 || d1.table.row(last) == nil {
		t.Errorf("flushed %d with %d connections in the table", d1.flushed, d1.table.Len())
	}
}

// An owner sees connections close without quorum, and restarts before it could say so.
func TestRestartWithoutQuorumKeepsCloses(t *testing.T) {
	w, d1, d2 := pairWithOwner(t)
	d1.says(many(0, 100, established)...)
	w.run(time.Second)
	d1.cut()
	closed := many(0, 40, finWait)
	for k := range closed {
		closed[k].Mark += 1000
	}
	d1.says(closed...)
	w.run(10 * time.Second)
	d1.stop()
	d1.start(false) // a clean exit has stopped the sync daemons
	d1.work++       // it cannot join yet
	d1.step(d1.host(true, false))
	d1.step(Programmed{})
	w.run(10 * time.Second)
	d1.join()
	w.run(10 * time.Second)
	for _, d := range []*director{d1, d2} {
		open := 0
		for _, c := range d.kernel {
			if c.State == established {
				open++
			}
		}
		if open != 60 {
			t.Errorf("%s has %d established connections, want 60", d.name, open)
		}
	}
}

// An owner loses its VIP before it could report some connections, which are idle until the VIP returns.
// As many others have closed, so the kernel's counters show no difference.
func TestReturningOwnerRepairsLostReports(t *testing.T) {
	for name, lose := range map[string]func(*director, []connsync.Conn){
		"queued":      func(d *director, list []connsync.Conn) { d.says(list...) },
		"not scanned": func(d *director, list []connsync.Conn) { d.holds(list); d.step(Gap{}) },
	} {
		t.Run(name, func(t *testing.T) {
			w, d1, d2 := pairWithOwner(t)
			move := func(from, to *director) {
				from.takes(vip, false)
				to.takes(vip, true)
				w.run(2 * scanRest)
			}
			d1.says(many(0, 10, established)...)
			w.run(time.Second)
			d1.cut()
			opened := many(10, 10, established)
			lose(d1, opened)
			w.run(time.Second)
			move(d1, d2)
			d1.join()
			w.run(time.Second)
			d1.holds(many(0, 10, finWait))
			move(d2, d1)
			for _, c := range opened {
				if _, ok := d2.has(string(appendKey(nil, entry(t, c)))); !ok {
					t.Fatalf("the backup lacks the connection from %v", c.Client)
				}
			}
			scans := d1.scans
			move(d1, d2)
			move(d2, d1)
			if d1.scans != scans || d2.scans != 0 {
				t.Errorf("moves without a loss caused %d and %d scans", d1.scans-scans, d2.scans)
			}
		})
	}
}
