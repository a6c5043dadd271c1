package flows

import (
	"testing"
	"time"

	"quorate/ipvs/connsync"
)

// lasts returns how long a director's kernel keeps a connection.
func (d *director) lasts(c connsync.Conn) time.Duration {
	return d.until[string(appendKey(nil, entry(d, c)))] - d.now
}

// pairWithOwner returns two directors. The first has the VIP.
func pairWithOwner(t *testing.T) (w *world, d1, d2 *director) {
	w = newWorld(t, nil, "d1", "d2")
	w.directors[0].takes(vip, true)
	w.run(time.Second)
	return w, w.directors[0], w.directors[1]
}

// A copy outlasts the owner's entry after every report, even if ten more seconds of packets follow, and
// even if the table's clock stops. Most refreshes of a long timeout are still skipped.
func TestCopiesOutlastTheOwner(t *testing.T) {
	for _, timeout := range []uint32{30, 90, 900} {
		for _, stops := range []bool{false, true} {
			w, d1, d2 := pairWithOwner(t)
			c, reports := conn(1, vip, 1), 0
			c.Timeout = timeout
			for k := range 200 {
				w.clockStopped = stops && k%50 > 20
				seq := w.table.VIP(vip).Seq
				d1.says(c)
				w.run(time.Second)
				if own, copied := d1.lasts(c), d2.lasts(c); copied < own+10*time.Second {
					t.Fatalf("timeout %d, report %d: the owner's entry lasts %v, the copy %v", timeout, k, own, copied)
				}
				reports += int(w.table.VIP(vip).Seq - seq)
				w.run(9 * time.Second)
			}
			if timeout == 900 && !stops && reports > 12 {
				t.Errorf("%d of 200 refreshes went into the log", reports)
			}
		}
	}
}

// A director returns to a pair after more than the timeout. It gets the connections that are in use, and
// none that have timed out.
func TestReturnAfterTheTimeout(t *testing.T) {
	w, d1, d2 := pairWithOwner(t)
	busy, before, during := conn(1, vip, 1), conn(2, vip, 1), conn(3, vip, 1)
	d1.says(busy, before)
	w.run(time.Minute)
	d1.says(busy)
	w.run(time.Second)

	d1.crash()
	d2.cut()
	w.clockStopped = true
	d2.takes(vip, true)
	d2.says(during)
	const outage = time.Hour
	for range outage / time.Minute {
		w.run(time.Minute)
		d2.says(busy)
	}
	aged, err := d2.table.Aged(outage)
	if err != nil {
		t.Fatal(err)
	}
	w.table, w.log, w.clockStopped = aged, nil, false
	w.group++
	d2.join()
	d1.boot()
	w.run(3 * time.Second)
	if own, copied := d2.lasts(busy), d1.lasts(busy); copied < own {
		t.Errorf("the owner's entry lasts %v, the copy %v", own, copied)
	}
	if len(d1.kernel) != 1 {
		t.Errorf("the returning director has %d connections, want 1", len(d1.kernel))
	}
}

// A copy outlasts a UDP flow, so the client's port can get another real server meanwhile.
func TestDatagramsOnAnotherServer(t *testing.T) {
	w, d1, d2 := pairWithOwner(t)
	c := conn(1, vip, 0)
	c.Protocol, c.Flags, c.Timeout = protocolUDP, connsync.Inactive, 30
	d1.says(c)
	w.run(35 * time.Second)
	c.Server = conn(2, vip, 0).Client
	d1.says(c)
	w.run(time.Second)
	if got, _ := d2.has(string(appendKey(nil, entry(t, c)))); got.Server != c.Server || got.Flags != c.Flags {
		t.Errorf("the copy is %+v, want %+v", got, c)
	}
}

// After an outage of etcd, its length is added to the table's clock after the first new reports. A director
// that boots later still gets those connections.
func TestClockCatchesUpLate(t *testing.T) {
	w, d1, d2 := pairWithOwner(t)
	const outage = 20 * time.Minute
	d1.cut()
	w.clockStopped = true
	w.run(outage)
	c := conn(1, vip, 1)
	d1.says(c)
	d1.join()
	w.run(time.Second)
	w.clockStopped = false
	w.commit(logged{data: elapsed(outage).encode()})
	w.run(time.Minute)
	d2.crash()
	d2.boot()
	w.run(time.Second)
	if own, copied := d1.lasts(c), d2.lasts(c); copied < own {
		t.Errorf("the owner's entry lasts %v, the copy %v", own, copied)
	}
}
