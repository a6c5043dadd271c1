package flows

import (
	"fmt"
	"testing"
	"time"

	"quorate/ipvs/connsync"
)

// lacks counts the connections that the director's kernel does not have as established.
func (d *director) lacks(list []connsync.Conn) (n int) {
	for _, c := range list {
		if got, has := d.has(string(appendKey(nil, entry(d, c)))); !has || got.State != established {
			n++
		}
	}
	return n
}

// Both owners of a split brain accept connections. In whichever order the loser steps down and returns to the log,
// the survivor gets the loser's connections, and remains the table's owner.
func TestLoserHandsOverItsConnections(t *testing.T) {
	for _, gap := range []time.Duration{0, 100 * time.Millisecond, 3 * time.Second, 5 * time.Minute} {
		for _, stepsDownFirst := range []bool{false, true} {
			t.Run(fmt.Sprint(gap, stepsDownFirst), func(t *testing.T) {
				w, d1, d2 := pairWithOwner(t)
				w.rivals = true
				d1.cut()
				d2.takes(vip, true)
				losers, survivors := many(0, 50, established), many(50, 50, established)
				d1.says(losers...)
				d2.says(survivors...)
				w.run(5 * time.Second)
				first, second := d1.join, func() { d1.takes(vip, false) }
				if stepsDownFirst {
					first, second = second, first
				}
				first()
				w.run(gap)
				second()
				if w.run(time.Second); d2.lacks(losers) > 0 {
					t.Errorf("the survivor lacks %d connections", d2.lacks(losers))
				}
				w.run(5 * time.Second)
				settled := w.table.VIP(vip)
				if w.run(time.Minute); settled.Owner != d2.name || w.table.VIP(vip).Epoch != settled.Epoch {
					t.Errorf("the table said %+v, and then %+v", settled, w.table.VIP(vip))
				}
				if n := d1.lacks(survivors); n > 0 {
					t.Errorf("the loser lacks %d connections", n)
				}
			})
		}
	}
}

// The row of a connection that closed long ago is gone, but an old refresh must not bring it back.
func TestHandoverReopensNothing(t *testing.T) {
	w, d1, d2 := pairWithOwner(t)
	open := unmarked(many(0, 10, established))
	d1.says(open...)
	w.run(5 * time.Minute)
	d1.cut()
	d1.says(open...)
	w.run(time.Second)
	d1.takes(vip, false)
	d2.takes(vip, true)
	w.run(5 * time.Second)
	closed := unmarked(many(0, 10, finWait))
	for k := range closed {
		closed[k].Timeout = 10
	}
	d2.says(closed...)
	w.run(5 * time.Minute)
	d1.join()
	if w.run(10 * time.Second); w.table.Len() != 0 {
		t.Errorf("the table has %d connections", w.table.Len())
	}
}

// An owner is stopped before it could report some idle connections. As many others have closed, so the kernel's
// counters show no difference when the VIP returns.
func TestStoppedOwnerReportsWhenItsVIPReturns(t *testing.T) {
	w, d1, d2 := pairWithOwner(t)
	d1.says(many(0, 10, established)...)
	w.run(time.Second)
	d1.cut()
	opened := many(10, 10, established)
	d1.says(opened...)
	w.run(10 * time.Second)
	d1.takes(vip, false)
	d1.stop()
	d2.takes(vip, true)
	w.run(10 * time.Second)
	d1.start(false)
	w.run(10 * time.Second)
	d1.holds(many(0, 10, finWait))
	d2.takes(vip, false)
	d1.takes(vip, true)
	if w.run(2 * scanRest); d2.lacks(opened) > 0 {
		t.Errorf("the backup lacks %d connections", d2.lacks(opened))
	}
}
