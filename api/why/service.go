package why

import (
	"slices"
	"time"

	"quorate/api"
	"quorate/node"
)

// lastLoss is the last time that a service lost its quorum or failed its probes or, if neither happened, lost a real
// server; nil: never.
func lastLoss(es []node.Entry, name string) *node.Entry {
	for _, events := range [][]node.EventKind{{node.EventQuorumLost, node.EventPathProbe}, {node.EventCheckDown}} {
		for k := len(es) - 1; k >= 0; k-- {
			if slices.Contains(events, es[k].Event) && es[k].To != "over" && es[k].About(name) {
				return &es[k]
			}
		}
	}
	return nil
}

// whyService explains such a loss by what else happened to the service.
func whyService(es []node.Entry, t *node.Entry, before time.Duration) *Story {
	s := &Story{Transition: *t, Root: t, Before: []node.Entry{}, Same: []node.Entry{}}
	for k, e := range es {
		same := e.Node == t.Node && e.Cause == t.Cause && e.Cause != 0 && e.Time.Sub(t.Time).Abs() < api.MoveSpan
		switch {
		case e.Instance != t.Instance && (e.Event != node.EventConfigApplied || e.First):
		case same:
			s.Same = append(s.Same, e)
			if s.Root == t && e.Event.Subject() != "quorum" {
				s.Root = &es[k]
			}
		case !e.Time.After(t.Time):
			if t.Time.Sub(e.Time) <= before {
				s.Before = append(s.Before, e)
			}
		case s.Ended == nil && e.Node == t.Node && e.Event == t.Event && e.To == "over":
			s.Ended = &es[k]
		case s.Ended == nil && e.Node == t.Node &&
			(t.Event == node.EventQuorumLost && e.Event == node.EventQuorumGained ||
				t.Event == node.EventCheckDown && e.Event == node.EventCheckUp && e.Facts.Name == t.Facts.Name):
			s.Ended = &es[k]
		}
	}
	s.Because = s.Root.Node + ": " + Sentence(*s.Root)
	return s
}
