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

// An automatic failover needs the owner to see its fault again after the backup's test. That must not wait for the long
// pause of costly checks, even if the owner has had a finding for minutes when its clients begin to fail.
func TestHarmIsConfirmedOnSlowOwner(t *testing.T) {
	const cost, later = 2 * time.Second, 10 * time.Minute
	closed := []Finding{{Check: "service-filter", Text: "a rule drops the port", VIP: web.Addr(), Service: web}}
	ofServer := []Finding{{Check: serverCheck, Text: "a real server does not answer"}}
	ofUDP := []Finding{{Check: "service-filter", Text: "a rule drops a UDP port", VIP: web.Addr()}} // counts as proven
	for name, c := range map[string]slowOwner{
		"after a proven finding": {lasting: ofUDP},
		"first finding":          {},
		"after another finding":  {lasting: ofServer},
		"idle site":              {idleFor: 5 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			eachSlowOwner([]time.Duration{cost}, func(o slowOwner) {
				o.causes, o.lasting, o.idleFor = closed, c.lasting, c.idleFor
				if o.play(t) == 0 {
					t.Fatal("nothing is critical")
				}
				criticalAt := o.now
				for o.now < criticalAt+confirmFor {
					o.advance()
				}
				if at, _ := o.critical(); o.now-at > 2*(examineAgain+cost) {
					t.Errorf("the fault was last confirmed %v ago", o.now-at)
				}
				for o.runs = 0; o.now < criticalAt+later; {
					o.advance()
				}
				if most := int(later/(examineShare*cost)) + 2; o.runs > most {
					t.Errorf("the checks ran %d more times, want at most %d", o.runs, most)
				}
			})
		})
	}
}
