package why

import (
	"fmt"
	"slices"

	"quorate/node"
)

// roleSentence is Sentence for an entry that a "primary" script caused.
func roleSentence(e node.Entry) string {
	switch {
	case isState(e):
		return "it stands by (" + e.Detail + ")"
	case e.Event == node.EventScriptUp && e.First:
		return "it is the primary, according to " + e.Instance
	case e.Event == node.EventScriptUp:
		return "it became the primary, according to " + e.Instance
	case e.First:
		return fmt.Sprintf("it is not the primary, according to %s (%s)", e.Instance, e.Detail)
	}
	return fmt.Sprintf("it is no longer the primary, according to %s (%s)", e.Instance, e.Detail)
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
