package alert

import (
	"slices"
	"testing"
	"time"

	"quorate/api/health"
)

// repeats advances the clock from deadline to deadline, and returns the Repeat actions. Messages stay undelivered.
func (s *sender) repeats(d time.Duration) (list []Repeat) {
	for end := s.now + d; s.now < end; {
		s.m.Step(s.now, Tick{})
		for actions := s.m.Ready(); len(actions) > 0; actions = s.m.Ready() {
			for _, action := range actions {
				switch action := action.(type) {
				case Look:
					st := s.status
					st.Time = epoch.Add(s.now)
					s.m.Step(s.now, Looked{&st})
				case Repeat:
					list = append(list, action)
				}
			}
		}
		at, ok := s.m.Deadline()
		if !ok {
			at = end
		}
		s.now = min(at, end)
	}
	return list
}

func (s *sender) hasFullDisks(directors ...string) {
	s.status.Problems = nil
	for _, d := range directors {
		s.status.Problems = append(s.status.Problems, health.Problem{Verdict: health.Degraded, Code: "store.disk",
			Subject: d, Text: "full", On: []string{d}})
	}
}

func expectRepeats(t *testing.T, got []Repeat, n int, want ...Alert) {
	t.Helper()
	if len(got) != n || slices.ContainsFunc(got, func(r Repeat) bool { return !slices.Equal(r.Alerts, want) }) {
		t.Errorf("got %+v, want %d repeats of %+v", got, n, want)
	}
}

func TestOpenAlertsAreRepeated(t *testing.T) {
	s := settledOnD1(t, time.Minute) // a move is never repeated
	s.hasFullDisks("d2")
	opened := s.alerts(time.Minute)
	s.status.Problems[0].Text = "reworded"
	expectRepeats(t, s.repeats(30*time.Minute), 30, opened...)
	if len(s.m.sent) != 2 {
		t.Errorf("%d messages count against the rate limit, want 2", len(s.m.sent))
	}

	s.hasFullDisks()
	s.repeats(30 * time.Second)
	expectRepeats(t, s.repeats(time.Minute), 1) // the resolution is under way
	s.m.Step(s.now, Delivered{ID: s.m.id})
	expectRepeats(t, s.repeats(time.Minute), 1)
}

func TestRepeatsPassToTheNextSender(t *testing.T) {
	s := newSender()
	s.hasFullDisks("d1", "d2", "d3")
	opened := s.alerts(time.Minute)
	s.m.Step(s.now, Role{})
	expectRepeats(t, s.repeats(5*time.Minute), 0)

	// d1 was the sender and is silent. The record is outdated about d2.
	s.hasFullDisks("d3")
	s.status.Nodes = []health.NodeLine{{Name: "d1", State: "unreachable"}}
	for _, next := range []*Machine{New(s.now, s.m.Told()), s.m} {
		s.m = next
		s.m.Step(s.now, Role{Sends: true})
		expectRepeats(t, s.repeats(time.Second), 1, opened[0], opened[2])
	}
}

func TestLifetimeInAMixedCluster(t *testing.T) {
	s := newSender()
	for _, step := range []struct {
		version string // of d2; empty: unreachable
		want    time.Duration
	}{{"new", repeatLifetime}, {"", repeatLifetime}, {"old", 0}, {"", 0}, {"new", repeatLifetime}} {
		s.status.Nodes = []health.NodeLine{{Name: "d1", Version: "new"}, {Name: "d2", Version: step.version}}
		if got := s.repeats(2 * time.Minute); got[len(got)-1].Lifetime != step.want {
			t.Errorf("d2 reports %q: %+v, want the lifetime %v", step.version, got, step.want)
		}
	}
}
