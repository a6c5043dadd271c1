package why

import (
	"fmt"
	"slices"

	"quorate/api"
	"quorate/api/health"
	"quorate/internal/rules/problem"
	"quorate/node"
)

// roleSentence is Sentence for an entry that a "primary" script caused. It names the script's result rather than
// the role, which is unknown if the database did not answer.
func roleSentence(e node.Entry) string {
	script := "script " + e.Instance + ", which marks the primary, "
	switch {
	case isState(e):
		return "it stands by (" + e.Detail + ")"
	case e.Event == node.EventScriptUp && e.First:
		return script + "passes"
	case e.Event == node.EventScriptUp:
		return script + "began to pass"
	case e.First:
		return fmt.Sprintf("%sdoes not pass (%s)", script, e.Detail)
	}
	return fmt.Sprintf("%sstopped passing (%s)", script, e.Detail)
}

// passesAgain makes the script's recovery the root of a story in which a "primary" script failed on the owner,
// and then gave the VIP back to it.
func (p *past) passesAgain(s *Story) {
	down, t := s.Root, s.Transition
	if down == nil || down.Facts.Case != node.CasePrimary || down.Event != node.EventScriptDown || down.Node != t.Node {
		return
	}
	if up := promotion(p.Entries, t); up != nil && up.Event == node.EventScriptUp && up.Instance == down.Instance {
		s.Root, s.Because = up, fmt.Sprintf("%s: script %s, which marks the primary, passed again after a failure (%s)",
			up.Node, up.Instance, down.Detail)
	}
}

// ExplainSilentOwner returns the story of a VIP with a LastOwner, else nil. The moves in the other journals
// are older, and do not explain the present state.
func ExplainSilentOwner(ev *api.Events, l health.VIPLine) *Story {
	name := l.LastOwner
	if name == "" {
		return nil
	}
	ev = withoutWitnesses(ev)
	s := &Story{Transition: node.Entry{Instance: l.Instance}, LastOwner: name, Unseen: ev.Unseen(),
		Silent: len(ev.Silent), Before: []node.Entry{}, Same: []node.Entry{}}
	if l.Unseen {
		s.Because = "the latest adverts came from " + name + ", whose journal cannot be read"
		return s
	}
	p := past{Events: ev}
	s.From, s.Because = name, "adverts from the last owner, "+name+", stopped: "+p.whyMissing(name)
	s.Cause = problem.Because(name, problem.HostDown, problem.Stalled, problem.Partition, problem.LinkDown,
		problem.Firewall, problem.Stopped, problem.Killed)
	if ev.Failures[name] == problem.NotListening {
		s.Cause = problem.Because(name, problem.Stopped, problem.Killed, problem.HostDown)
	}
	return s
}

// missedTakeover reports whether a director that does not answer may have owned the VIP since a "primary" script
// made another one release it at t. The latter would know, unless it has restarted since.
func missedTakeover(ev *api.Events, t node.Entry) bool {
	return len(ev.Silent) > 0 && t.To == "FAULT" && t.Facts.Case == node.CasePrimary &&
		slices.ContainsFunc(ev.Entries, func(e node.Entry) bool {
			return e.Node == t.Node && isStart(e) && e.Time.After(t.Time)
		})
}

// promotion returns the change of role that ended the FAULT of the director that takes over at t, or nil.
func promotion(es []node.Entry, t node.Entry) *node.Entry {
	for _, e := range slices.Backward(es) {
		if t.To == "MASTER" && isState(e) && e.Node == t.Node && e.Instance == t.Instance && e.Time.Before(t.Time) {
			if b := beginning(es, e); e.From == "FAULT" && b.Facts.Case == node.CasePrimary && !b.First &&
				t.Time.Sub(e.Time) < causeSpan {
				return b
			}
			break
		}
	}
	return nil
}
