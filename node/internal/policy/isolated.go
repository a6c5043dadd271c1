package policy

import (
	"quorate/internal/rules/fitness"
	"quorate/internal/rules/isolation"
	"quorate/vrrp"
)

// Isolation is what is known of the hosts that a director reaches, for a whole sync group. See package
// isolation.
type Isolation struct {
	Is        bool // it has heard nobody since its start or fault, or only for a short while
	Incumbent bool // it was the last owner that it knows of
	Unclear   bool // the others could not tell its true priority from the low one
	// Unannounced says that a VIP is on an interface without ARP, such as lo. The clients may then still send to this
	// director, and the owner could not draw them.
	Unannounced bool
	// Owner says that the owner advertises the priority of an isolated MASTER, and would otherwise outrank
	// this one.
	Owner bool
}

// yieldsOnReturn reports whether an isolated master is to leave the VIP to another one. It does so only if
// the ordinary rules may then keep it from preempting.
func (in *Input) yieldsOnReturn() bool {
	s, own := &in.Settings, &in.Contest.Own
	if !s.KnowsAll || !s.AskPeers || s.Priority == vrrp.PriorityOwner {
		return false
	}
	unfit := own.Ports.Len()+own.Services.Len() > 0 || in.Director.CrashLoop || s.KeptBy != ""
	return !s.Immediate || own.Sync != fitness.SyncOff || unfit
}

// isolatedPriority implements vrrp.Limits.Isolated.
func (in *Input) isolatedPriority() uint8 {
	switch i := in.Isolation; {
	case !i.Is || !in.yieldsOnReturn():
		return 0
	case i.Unclear || i.Unannounced:
		return 0
	case in.Primary && in.Contest.Outranks != 0: // the owner that returns is its predecessor
		return 0
	case i.Incumbent:
		return isolation.Incumbent
	}
	return isolation.Newcomer
}
