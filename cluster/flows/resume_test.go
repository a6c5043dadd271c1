package flows

import (
	"testing"
	"time"
)

// restartWith starts both workers of an owner again. The checker worker has kept the last Settled.
func (d *director) restartWith(s Settled) {
	d.stop()
	d.relay, d.table, d.tickAt, d.group = NewRelay(d.name), NewTable(uint64(d.work)), 0, -1
	h := d.host(true, true)
	h.Settled = &s
	d.step(h)
	d.step(Programmed{})
	d.join()
}

func settledOwner(t *testing.T) (w *world, d1, d2 *director) {
	t.Helper()
	w, d1, d2 = pairWithOwner(t)
	w.run(time.Minute)
	d1.says(many(0, 1000, 1)...)
	d1.tell(Heard{Position: 7})
	if w.run(2 * settleAfter); d1.settled.Position != 7 || len(d1.settled.VIPs) == 0 {
		t.Fatalf("settled: %+v", d1.settled)
	}
	return w, d1, d2
}

func TestRestartNeedsNoScan(t *testing.T) {
	for name, c := range map[string]struct {
		restart func(*director)
		scans   bool
	}{
		"both workers": {restart: func(d *director) { d.restartWith(d.settled) }},
		"the checker worker": {restart: func(d *director) {
			h := d.host(true, true)
			h.Settled = new(d.settled)
			d.step(h)
			d.step(Programmed{})
		}},
		"and the table is lost": {scans: true, restart: func(d *director) {
			d.world.table, d.log = NewTable(1), nil
			d.world.group++
			d.directors[1].join()
			d.restartWith(d.settled)
		}},
		"and the table lacks the last batch": {scans: true, restart: func(d *director) {
			d.settled.VIPs[0].Seq++
			d.restartWith(d.settled)
		}},
		"right after a loss": {scans: true, restart: func(d *director) {
			d.step(Gap{})
			d.restartWith(d.settled)
		}},
	} {
		w, d1, d2 := settledOwner(t)
		d1.holds(many(1000, 10, 1)) // only a scan finds these
		want := map[bool]int{false: 1000, true: 1010}[c.scans]
		c.restart(d1)
		d1.step(Flush{ID: 1})
		if w.run(time.Minute); d1.flushed != 1 || len(d2.kernel) != want {
			t.Errorf("%s: flushed %d, and the backup has %d connections, want %d", name, d1.flushed, len(d2.kernel), want)
		}
	}
}

// Reports that wait for the log are not settled, so the checker worker keeps them.
func TestWaitingReportsAreNotSettled(t *testing.T) {
	w, d1, _ := settledOwner(t)
	d1.cut()
	d1.says(many(1000, 10, 1)...)
	d1.tell(Heard{Position: 8})
	if w.run(10 * time.Second); d1.settled.Position != 7 {
		t.Errorf("without a log: %+v", d1.settled)
	}
	d1.join()
	if w.run(3 * settleAfter); d1.settled.Position != 8 {
		t.Errorf("with the log: %+v", d1.settled)
	}
}

// The backup of a pair founds a new group whenever the owner restarts. Its kernel gets only what has changed.
func TestNewGroupInjectsNoOldRows(t *testing.T) {
	w, d1, d2 := settledOwner(t)
	injected := 0
	d2.refuses = func(string) bool { injected++; return false }
	w.found(d2)
	d1.says(many(1000, 10, 1)...)
	if w.run(10 * time.Second); injected != 10 || len(d2.kernel) != 1010 {
		t.Errorf("%d injections, and the backup has %d connections", injected, len(d2.kernel))
	}
}
