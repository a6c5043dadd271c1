package isolation

import (
	"slices"

	"quorate/config"
	"quorate/vrrp"
)

// The priorities that an isolated MASTER advertises. They decide between directors that return together.
// Between equal values, the configured priorities decide. Backups do not preempt a member for them. With leases, the
// director asks for the lease with the same low priority.
const (
	// Newcomer is for a director that has taken over while it was isolated.
	Newcomer uint8 = 2
	// Incumbent is for a director that had the VIP until its fault. It has the clients' connections.
	Incumbent uint8 = 3
)

// IsLow reports whether a priority is one of those two.
func IsLow(priority uint8) bool { return priority == Newcomer || priority == Incumbent }

// Mistakable reports whether trackers may turn a configured priority into one of those two. The others could then not
// tell an isolated director from a failing one.
func Mistakable(configured uint8, tracks []vrrp.Tracked) bool {
	sums := []int{int(configured)}
	for _, t := range tracks {
		if t.Weight != 0 && t.Config().Kind == vrrp.TrackFile { // its value multiplies the weight
			return true
		}
		for _, sum := range sums {
			sums = append(sums, sum+t.Weight, sum-t.Weight) // "reverse" changes the sign
		}
		slices.Sort(sums)
		sums = slices.Compact(sums)
	}
	return slices.Contains(sums, int(Newcomer)) || slices.Contains(sums, int(Incumbent))
}

// Stance is a director's part in one election.
type Stance struct {
	Priority uint8 `json:"priority"`
	// Waits says that it has nopreempt, preempt_delay or preempt_below.
	Waits bool `json:"waits,omitempty"`
	// Unsynced says that a move would break connections on its host, so no director uses automatic fast takeover.
	Unsynced bool `json:"unsynced,omitempty"`
}

// StanceOf returns the stance that this director's configuration gives it.
func StanceOf(c *config.Instance) Stance {
	return Stance{Priority: uint8(c.Priority.V), Waits: c.NoPreempt.V || c.PreemptDelay.V > 0 || c.PreemptBelow.V != 0}
}

// Immediate reports whether the best of some directors always preempts the others without delay. It would
// take the VIP back right after yielding it, so a low priority would only add two transitions.
func Immediate(all []Stance) bool {
	var taken [256]bool
	for _, s := range all {
		if s.Waits || taken[s.Priority] {
			return false
		}
		taken[s.Priority] = true
	}
	return true
}
