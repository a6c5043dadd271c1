package checkworker

import (
	"quorate/config"
	"quorate/node"
)

// twins lets one probe answer all checks of a round that have the same config.Check.
type twins struct {
	asking map[*config.Check]node.ProbeID  // in this round
	others map[node.ProbeID][]node.ProbeID // further checks that wait for a probe's result
}

func newTwins() twins {
	return twins{map[*config.Check]node.ProbeID{}, map[node.ProbeID][]node.ProbeID{}}
}

// joins reports whether a probe of this round answers a as well.
func (t twins) joins(a node.RunProbe) bool {
	if !a.Twins {
		return false
	}
	first, there := t.asking[a.Check]
	if there {
		t.others[first] = append(t.others[first], a.ID)
	} else {
		t.asking[a.Check] = a.ID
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
