package alert

import (
	"testing"
	"time"

	"quorate/api/apitest"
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
		time.Second:       "d1: clusterd was stopped or killed, or the instance was removed from the configuration",
		200 * time.Second: "",
	} {
		m := NewMessage([]Alert{{Kind: Moved, Subject: "VI_1", Since: apitest.Now.Add(at)}}, nil, ev)
		if got := m.Alerts[0].Because; got != want {
			t.Errorf("a move after %v: because %q, want %q", at, got, want)
		}
	}
}
