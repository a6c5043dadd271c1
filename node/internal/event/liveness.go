package event

import (
	"net/netip"
	"time"
)

// WatchOwners lists all owners to probe from now on. It is an action of the Elector.
type WatchOwners struct {
	List       []WatchedOwner
	Bystanders []Bystander
	Clock      time.Duration // the wall clock at instant 0, which aligns the probes of all backups
}

// Bystander is a reference host on an owner's segment. If it answers while the owner does not, the
// fault is not in the network or in this host's own port.
type Bystander struct {
	Interface string
	Addr      netip.Addr
}

// WatchedOwner is a host to probe.
type WatchedOwner struct {
	Interface string
	Host      netip.Addr    // the source address of its adverts
	Patience  time.Duration // the dead interval
	// NeedsBystander: without a reference host the owner is never declared silent. Otherwise that
	// takes three dead intervals, and also happens when this host's own port is paused.
	NeedsBystander bool
}

// AskOwner sends one ICMP echo request. A reply comes back as Answered.
type AskOwner struct {
	Answered
	// Confirm says that the last request was answered, so the kernel need not verify the host's MAC address. On a lossy
	// link that verification can fail, which holds back all requests for a second.
	Confirm bool
}

// Answered is an echo reply from Addr. For the Elector, it is the reply to an AskNeighbour.
type Answered struct {
	Interface string
	Addr      netip.Addr
	// Elsewhere says that the packet was for a VIP, and has arrived on another interface.
	Elsewhere bool
}

// OwnerSilent reports that an owner has not answered for some time. For 0 means it answers again.
type OwnerSilent struct {
	WatchedOwner
	For  time.Duration
	Late time.Duration // how much earlier this would have been known with punctual timers
}

func (WatchOwners) action() {}
func (WatchOwners) event()  {}
func (AskOwner) action()    {}
func (Answered) event()     {}
func (OwnerSilent) action() {}
func (OwnerSilent) event()  {}
