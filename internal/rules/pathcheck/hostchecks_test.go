package pathcheck

import (
	"net/netip"
	"testing"
	"time"
)

func TestOnlyLastingSlownessSpacesHostChecks(t *testing.T) {
	const quick, slow = 10 * time.Millisecond, 3 * time.Second
	var h hostChecks
	for k, took := range []time.Duration{slow, quick, quick, slow, slow} {
		h.record(took, Examined{})
		if h.cost() > quick {
			t.Errorf("after run %d the cost is %v", k, h.cost())
		}
	}
	h.record(slow, Examined{})
	if h.cost() != slow {
		t.Errorf("after three slow runs the cost is %v", h.cost())
	}
}

func TestFullTableStartsHostChecks(t *testing.T) {
	m, now := New(noBalancer{}), time.Hour
	examines := func(ev Event) (did bool) {
		now += time.Second
		m.Step(now, ev)
		for _, a := range m.Ready() {
			if _, is := a.(Examine); is {
				did = true
				m.Step(now, Examined{})
			}
		}
		return did
	}
	examines(configured(t, probedVIP))
	if !examines(Held{map[netip.Addr]bool{netip.MustParseAddr("192.0.2.1"): true}}) || examines(Tick{}) {
		t.Fatal("the host checks do not run once at the start")
	}
	if !examines(TableFull{}) {
		t.Error("the host checks wait for their interval although the table is full")
	}
}
