package flows

import (
	"fmt"
	"testing"
	"time"

	"quorate/ipvs/connsync"
)

// TCP states of IPVS.
const (
	established = 1
	synReceived = 3
	finWait     = 4
	closed      = 6
)

// wantState fails unless the director's kernel has connection k in that state.
func (d *director) wantState(k int, state uint16) {
	d.Helper()
	got, ok := d.has(string(appendKey(nil, entry(d, conn(k, vip, state)))))
	if !ok || got.State != state {
		d.Errorf("kernel of %s: connection %d is present: %v, in state %d; want state %d", d.name, k, ok,
			got.State, state)
	}
}

// TestReportBeforeArrival: the new owner's kernel reports connections before the relay learns that
// the VIP has arrived. They still reach the former owner's kernel.
func TestReportBeforeArrival(t *testing.T) {
	for _, lag := range []time.Duration{0, time.Millisecond, LastWords, time.Second, 3 * time.Second} {
		t.Run(fmt.Sprint(lag), func(t *testing.T) {
			w := newWorld(t, nil, "d1", "d2")
			d1, d2 := w.directors[0], w.directors[1]
			d1.takes(vip, true)
			d1.says(conn(1, vip, synReceived), conn(2, vip, established))
			w.run(time.Second)

			d1.takes(vip, false)
			d2.says(conn(1, vip, established), conn(2, vip, closed), conn(3, vip, synReceived))
			d2.says(conn(3, vip, established))
			w.run(lag)
			d2.takes(vip, true)
			w.run(2 * holdEarly)

			d1.wantState(1, established)
			d1.wantState(3, established)
			if lag <= time.Second { // an older report cannot close a connection: the port may be in use again
				d1.wantState(2, closed)
			}
			if drops := d2.relay.Drops(); drops != (Drops{}) {
				t.Errorf("dropped: %+v", drops)
			}
		})
	}
}

// TestReportBeforeJoining: early reports survive until the relay has a table, and do not replace
// the reports that followed them.
func TestReportBeforeJoining(t *testing.T) {
	w := newWorld(t, nil, "d1", "d2")
	w.run(time.Second)
	d1, d2 := w.directors[0], w.directors[1]
	d2.stop()
	d2.start(true) // joins when time next runs
	hear := func(c connsync.Conn) { d2.step(Heard{Entries: entry(t, c), Count: 1}) }
	hear(conn(1, vip, established))
	hear(conn(2, vip, synReceived))
	d2.takes(vip, true)
	hear(conn(2, vip, established))
	w.run(2 * time.Second)
	d1.wantState(1, established)
	d1.wantState(2, established)
}

// TestEarlyReportAfterRestart: a VIP arrives before a restarted worker has joined. A new report that
// precedes the arrival replaces the table's entry, and a replayed one does not.
func TestEarlyReportAfterRestart(t *testing.T) {
	for age, want := range map[time.Duration]uint16{0: established, 3 * time.Second: closed} {
		t.Run(fmt.Sprint(age), func(t *testing.T) {
			w := newWorld(t, nil, "d1", "d2")
			d1, d2 := w.directors[0], w.directors[1]
			d1.takes(vip, true)
			d1.says(conn(1, vip, established))
			w.run(time.Second)
			d1.says(conn(1, vip, closed))
			w.run(time.Second)
			d1.takes(vip, false)
			w.run(time.Second)

			d2.stop()
			d2.start(true) // joins when time next runs
			c := conn(1, vip, established)
			e := entry(t, c)
			d2.kernel[string(appendKey(nil, e))] = c
			d2.step(Heard{Entries: e, Count: 1, Age: age})
			d2.takes(vip, true)
			w.run(2 * time.Second)
			d1.wantState(1, want)
			d2.wantState(1, want)
		})
	}
}

// TestLateReportIsNotAdopted: a report from a director's previous time as owner does not reopen a
// connection when the VIP returns.
func TestLateReportIsNotAdopted(t *testing.T) {
	w := newWorld(t, nil, "d1", "d2")
	d1, d2 := w.directors[0], w.directors[1]
	d1.takes(vip, true)
	w.run(time.Second)
	d1.takes(vip, false)
	d2.takes(vip, true)
	w.run(time.Second)
	d1.says(conn(1, vip, established))
	d2.says(conn(1, vip, established))
	w.run(time.Second)
	d2.says(conn(1, vip, closed))
	w.run(time.Second)
	d2.takes(vip, false)
	d1.takes(vip, true)
	w.run(2 * time.Second)
	d2.wantState(1, closed)
}

// TestReportOfUnnoticedVIP: a director closes a connection while it holds a VIP too briefly for the
// relay to notice. When the VIP returns, that report does not close the port's next connection.
func TestReportOfUnnoticedVIP(t *testing.T) {
	w := newWorld(t, nil, "d1", "d2")
	d1, d2 := w.directors[0], w.directors[1]
	w.run(time.Minute)
	d2.says(conn(1, vip, closed))
	d1.takes(vip, true)
	w.run(reuseAfter)
	d1.says(conn(1, vip, established))
	w.run(time.Second)
	d1.takes(vip, false)
	d2.takes(vip, true)
	w.run(2 * time.Second)
	d1.wantState(1, established)
}

// TestEarlyReportsAreBounded: reports for a VIP that never arrives are dropped and counted.
func TestEarlyReportsAreBounded(t *testing.T) {
	w := newWorld(t, nil, "d1")
	d1 := w.directors[0]
	w.run(time.Second)
	for k := range maxEarly + 10 {
		d1.step(Heard{Entries: entry(t, conn(k, vip, established)), Count: 1})
	}
	if held, dropped := len(d1.relay.early), d1.relay.Drops().Elsewhere; held != maxEarly || dropped != 10 {
		t.Errorf("%d reports held and %d dropped, want %d and 10", held, dropped, maxEarly)
	}
	w.run(holdEarly)
	if held, dropped := len(d1.relay.early), d1.relay.Drops().Elsewhere; held != 0 || dropped != maxEarly+10 {
		t.Errorf("after expiry: %d reports held and %d dropped", held, dropped)
	}
	if d1.table.Len() != 0 {
		t.Errorf("the table has %d connections of a VIP that no director holds", d1.table.Len())
	}
}
