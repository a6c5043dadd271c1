package checkworker

import (
	"net/netip"

	"quorate/config"
	"quorate/node"
)

// twins lets one probe answer all checks of a round that have the same config.Check and address.
type twins struct {
	asking map[question]node.ProbeID       // in this round
	others map[node.ProbeID][]node.ProbeID // further checks that wait for a probe's result
}

type question struct {
	check  *config.Check
	server netip.Addr
}

func newTwins() twins {
	return twins{map[question]node.ProbeID{}, map[node.ProbeID][]node.ProbeID{}}
}

// joins reports whether a probe of this round answers a as well.
func (t twins) joins(a node.RunProbe) bool {
	if !a.Twins {
		return false
	}
	q := question{a.Check, a.Server}
	first, there := t.asking[q]
	if there {
		t.others[first] = append(t.others[first], a.ID)
	} else {
		t.asking[q] = a.ID
	}
	return there
}

// of returns and forgets the further checks that wait for a probe.
func (t twins) of(id node.ProbeID) []node.ProbeID {
	if len(t.others) == 0 {
		return nil
	}
	list := t.others[id]
	delete(t.others, id)
	return list
}
