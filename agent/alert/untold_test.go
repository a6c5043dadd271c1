package alert_test

import (
	"testing"
	"time"

	"quorate/agent/alert"
	"quorate/config"
	"quorate/node"
)

// A move is a warning even if the message about the first owner has not gone out yet.
func TestMoveBeforeTheFirstMessage(t *testing.T) {
	m, began := alert.New(0, nil), time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	m.Step(0, alert.Role{Sends: true})
	for k, owner := range []string{"d1", "d2"} {
		at := time.Duration(k) * 6 * time.Second
		m.Step(at, alert.Entry{Entry: node.Entry{Event: node.EventVRRPMaster, Instance: "WEB", Node: owner, Time: began.Add(at)}})
	}
	m.Step(alert.Gather, alert.Tick{})
	for _, a := range m.Ready() {
		if s, ok := a.(alert.Send); ok {
			if got := s.Alerts[0]; got.Severity != config.SeverityWarning || got.What != "moved from d1 to d2" {
				t.Errorf("got %+v", got)
			}
			return
		}
	}
	t.Error("no message")
}
