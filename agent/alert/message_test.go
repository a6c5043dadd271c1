package alert

import (
	"strings"
	"testing"
	"time"

	"quorate/api/apitest"
	"quorate/api/health"
)

// The cause of a move is told if the journals have that move: of an address that a push has given back
// to its owner they have none, and the move before it had another cause.
func TestMessageHasTheCauseOfItsMove(t *testing.T) {
	ev, err := apitest.Events(`0 d1 VI_1 vrrp.stop MASTER>INIT shutdown 3 -
1 d2 VI_1 vrrp.master BACKUP>MASTER priority-zero 4 10.0.0.1 said priority 0
`)
	if err != nil {
		t.Fatal(err)
	}
	for at, want := range map[time.Duration]string{
		time.Second:       "d1: clusterd was stopped or killed",
		200 * time.Second: "",
	} {
		m := NewMessage([]Alert{{Kind: Moved, Subject: "VI_1", Since: apitest.Now.Add(at)}}, nil, ev)
		if got := m.Alerts[0].Because; got != want {
			t.Errorf("a move after %v: because %q, want %q", at, got, want)
		}
	}
}

func TestEndOfSplitBrainDoesNotGiveTheCauseOfItsStart(t *testing.T) {
	ev, err := apitest.Events(`0 d1 VI_1 vrrp.master BACKUP>MASTER master-down 1 no advert from any router
20 d2 VI_1 vrrp.master BACKUP>MASTER master-down 2 no advert from 10.0.0.1 for 3.612s
63 d2 VI_1 vrrp.backup MASTER>BACKUP higher-priority 3 priority 150 > 100 from 10.0.0.1
`)
	if err != nil {
		t.Fatal(err)
	}
	a := Alert{Kind: Moved, Subject: "VI_1", What: movedText("d1 + d2", "d1"), Since: apitest.Now.Add(63 * time.Second)}
	if got := NewMessage([]Alert{a}, nil, ev).Alerts[0].Because; got != "" {
		t.Errorf("cause: %s", got)
	}
}

func TestDelayedMessageDatesItsVerdict(t *testing.T) {
	m := NewMessage(nil, &health.Status{Verdict: health.Degraded, Time: epoch}, nil)
	for delay, want := range map[time.Duration]string{2 * time.Second: "The cluster is DEGRADED now",
		25 * time.Second: "This notification was delayed. The cluster was DEGRADED at 12:00:00 UTC"} {
		if m.Time = epoch.Add(delay); !strings.HasPrefix(m.Foot(), want) {
			t.Errorf("after %v: %s", delay, m.Foot())
		}
	}
}
