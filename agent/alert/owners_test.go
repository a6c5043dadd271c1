package alert

import (
	"slices"
	"testing"
	"time"

	"quorate/internal/rules/problem"
)

// movesTo shows a new owner, and the reasons that the journals give.
func (s *sender) movesTo(owner string, reasons ...problem.Reason) {
	s.becomesMaster(owner)
	s.ownedBy(epoch.Add(s.now), owner)
	s.explains(reasons...)
}

func (s *sender) explains(reasons ...problem.Reason) {
	s.status.VIPs[0].Cause, s.status.VIPs[0].Because = problem.Because("d1", reasons...), "some text"
}

func TestSeverityOfAMove(t *testing.T) {
	for name, c := range map[string]struct {
		play            func(*sender)
		severity, cause string
	}{
		"drain":           {func(s *sender) { s.movesTo("d2", problem.Drain) }, "info", "drain"},
		"undrain":         {func(s *sender) { s.movesTo("d2", problem.Undrain) }, "info", "undrain"},
		"failover":        {func(s *sender) { s.movesTo("d2", problem.Failover) }, "info", "failover"},
		"end of failover": {func(s *sender) { s.movesTo("d2", problem.FailoverEnded) }, "info", "failover-ended"},
		"fault":           {func(s *sender) { s.movesTo("d2", problem.LinkDown) }, "warning", "link-down"},
		"drain, whose journal comes late": {func(s *sender) {
			s.movesTo("d2", problem.Stopped, problem.Drain)
			s.run(3 * time.Second)
			s.explains(problem.Drain)
		}, "info", "drain"},
		"fault, then failover": {func(s *sender) {
			s.movesTo("d2", problem.LinkDown)
			s.run(3 * time.Second)
			s.movesTo("d3", problem.Failover)
		}, "warning", "failover"},
	} {
		s := settledOnD1(t, time.Minute)
		c.play(s)
		if got := s.alerts(time.Minute); len(got) != 1 || got[0].Severity != c.severity || got[0].Cause != c.cause {
			t.Errorf("%s: want %s because of %s, got %+v", name, c.severity, c.cause, got)
		}
		s.movesTo("d1", problem.Undrain)
		if got := s.alerts(time.Minute); len(got) != 1 || got[0].Severity != "info" {
			t.Errorf("%s, and an undrain a minute later: %+v", name, got)
		}
	}
}

// The move back may come at any time, also just before the message about the failover is due.
func TestUndoneFailoverIsNoWarning(t *testing.T) {
	for after := time.Second; after < 3*Gather; after += time.Second / 2 {
		s := settledOnD1(t, time.Minute)
		s.movesTo("d2", problem.Failover)
		got := s.alerts(after)
		s.movesTo("d1", problem.FailoverEnded)
		got = append(got, s.alerts(time.Minute)...)
		if len(got) == 0 || slices.ContainsFunc(got, func(a Alert) bool { return a.Severity != "info" }) {
			t.Errorf("undone after %v: %+v", after, got)
		}
	}
}

func TestFailoverAfterTheFirstElectionIsNoWarning(t *testing.T) {
	s := newSender()
	s.movesTo("d1", problem.Push)
	s.run(4 * time.Second)
	s.movesTo("d2", problem.Failover)
	s.status.VIPs[0].From = "d1"
	if got := s.alerts(time.Minute); len(got) != 1 || got[0].Severity != "info" {
		t.Errorf("%+v", got)
	}
}

func TestMovesWithoutACauseAreNotHeldBack(t *testing.T) {
	s := settledOnD1(t, time.Minute)
	var got []Alert
	for k := range int((Gather + time.Second) / time.Second) {
		owner := []string{"d2", "d3"}[k%2]
		s.becomesMaster(owner)
		s.ownedBy(epoch.Add(s.now), owner)
		got = append(got, s.alerts(time.Second)...)
	}
	if len(got) != 1 || got[0].Severity != "warning" {
		t.Errorf("%+v", got)
	}
}
