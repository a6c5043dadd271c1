package liveness

import (
	"net/netip"
	"testing"
	"time"

	"quorate/node/internal/event"
)

// A backup whose timers are late says by how much, so that it takes over at the same instant as a
// punctual one would.
func TestLateTimers(t *testing.T) {
	owner := event.WatchedOwner{Interface: "eth0", Host: netip.MustParseAddr("10.0.0.1"), Patience: 300 * time.Millisecond}
	other := event.Bystander{Interface: "eth0", Addr: netip.MustParseAddr("10.0.0.3")}
	const dies = 10 * time.Second
	notice := func(delay time.Duration) (at, late time.Duration) {
		l := &Prober{}
		l.Step(time.Second, event.WatchOwners{List: []event.WatchedOwner{owner}, Bystanders: []event.Bystander{other}})
		for at < 2*dies {
			at, _ = l.Deadline()
			at += delay
			l.Step(at, event.Tick{})
			for _, a := range l.Ready() {
				switch a := a.(type) {
				case event.OwnerSilent:
					return at, a.Late
				case event.AskOwner:
					if a.Addr == other.Addr || at < dies {
						l.Step(at, a.Answered)
					}
				}
			}
		}
		t.Fatalf("with timers %v late, the owner is never found silent", delay)
		return 0, 0
	}
	punctual, late := notice(0)
	if late != 0 {
		t.Errorf("punctual timers are reported as %v late", late)
	}
	at, late := notice(2 * time.Millisecond)
	if at-punctual < 30*time.Millisecond || (at-late-punctual).Abs() > 5*time.Millisecond {
		t.Errorf("noticed %v after a punctual backup, and reported as %v late", at-punctual, late)
	}
}
