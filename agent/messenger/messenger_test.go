package messenger

import (
	"log/slog"
	"testing"
	"time"

	"quorate/agent/alert"
	"quorate/agent/events"
	"quorate/api/health"
	"quorate/node"
	"quorate/node/host/clock"
)

// A message that is still put into words when another director takes over reaches nobody, and counts
// for nothing: else people hear of the end of what they were never told.
func TestPostAfterTheRoleIsGone(t *testing.T) {
	m := New(Config{Dir: t.TempDir(), Log: slog.New(slog.DiscardHandler),
		Publish: func([]byte) error { return nil }})
	now := clock.Instant()
	m.machine = alert.New(now, nil)
	m.machine.Step(now, alert.Role{Sends: true})
	st := &health.Status{Time: time.Now(), Problems: []health.Problem{{Verdict: health.Degraded, Subject: "d1", Text: "d1: eth0 is down"}}}
	for range 2 { // it has to last
		m.machine.Step(now, alert.Looked{Status: st})
		now += alert.Hold
	}
	m.machine.Step(now+alert.Gather, alert.Tick{})
	for _, a := range m.machine.Ready() {
		if s, is := a.(alert.Send); is {
			m.post(t.Context(), worded{s.ID, alert.Message{Alerts: s.Alerts}})
			if told := m.machine.Told(); len(told) > 0 {
				t.Errorf("people are taken to know of %+v", told)
			}
			return
		}
	}
	t.Error("there was no message")
}

func TestRoleOutlastsARequestInFlight(t *testing.T) {
	m := New(Config{Feed: &events.Feed{}, Finding: func(node.Condition) {}})
	m.machine, m.leave = alert.New(0, nil), func() {}
	m.sends, m.open[1] = true, 1
	for _, want := range []bool{true, false} {
		if m.take(t.Context(), role{}); m.sends != want {
			t.Fatalf("sends is %v", m.sends)
		}
	}
}
