package peers

import (
	"net/netip"
	"time"

	"quorate/internal/rules/fitness"
	"quorate/node/internal/event"
	"quorate/vrrp"
)

// Finding is a fact about a virtual router that adverts alone do not show. Evidence fields say, for
// people, how the fact is known.
type Finding interface{ finding() }

// MasterAlive says that the master sent an advert Age ago, which did not arrive here.
type MasterAlive struct {
	Master   netip.Addr
	Age      time.Duration
	Resigns  bool  // it is drained, and so is every member that the finding rests on
	Priority uint8 // by its own account; 0 if it has not replied
	Evidence string
}

// MasterSilent says that the master's host has not answered pings for some time. For 0 means that it
// answers again.
type MasterSilent struct {
	Master netip.Addr
	For    time.Duration
	Late   time.Duration // see event.OwnerSilent
}

// MasterUnreachable says that the master sends adverts, but answers neither pings nor a majority of
// the directors.
type MasterUnreachable struct{}

// AdvertDropped says that a member's advert reached the interface but not the socket. Unlike an ARP
// reply, it proves that the sender's daemon is running.
type AdvertDropped struct {
	Sender   netip.Addr
	Priority uint8
	Evidence string // empty for the first such advert, which may still be on its way to the socket
}

// BetterMaster says that another director is master too, although its adverts do not arrive.
type BetterMaster struct {
	Master   netip.Addr
	Priority uint8
	Evidence string
	Case     vrrp.Case
}

// MasterUnpinged says that a member confirms that it is master, although its adverts do not arrive, and that
// it has not answered the ping so far. A MasterAlive or BetterMaster follows if it does.
type MasterUnpinged struct {
	Master   netip.Addr
	Priority uint8
	Age      time.Duration // of its last advert
	Fitness  *fitness.Facts
	Evidence string
}

// LeaseRequested says that a member would be master if it had this director's lease.
type LeaseRequested struct {
	Member   string
	Source   netip.Addr
	Priority uint8
}

// Delivered says whether Peer, which is master too, receives this director's adverts.
type Delivered struct {
	Peer netip.Addr
	Yes  bool
	// The rest is set only without Yes.
	Member  string
	For     time.Duration  // since Peer's first advert as a second master
	Fitness *fitness.Facts // Peer's; nil if it has not replied, or runs an older release
}

// SendFailed says why this host could not send an advert. An empty Why means that it can again.
type SendFailed struct{ Why string }

// PeerYielded says that another director was master too and no longer is.
type PeerYielded struct {
	Peer     netip.Addr
	Evidence string
}

// AuditReply is a member's reply to an Audit.
type AuditReply struct{ event.PeerReply }

func (MasterAlive) finding()       {}
func (MasterSilent) finding()      {}
func (MasterUnreachable) finding() {}
func (AdvertDropped) finding()     {}
func (BetterMaster) finding()      {}
func (MasterUnpinged) finding()    {}
func (LeaseRequested) finding()    {}
func (Delivered) finding()         {}
func (SendFailed) finding()        {}
func (PeerYielded) finding()       {}
func (AuditReply) finding()        {}
