package event

import (
	"net/netip"
	"slices"
	"time"
)

// CatchUp says that this host may lack connections that go through other directors: it has just
// started, or has lost sight of them. With its addresses a living owner would lose those, so it
// keeps them until a Caught, or for a while.
type CatchUp struct{}

// Caught says that the kernel has all connections that the directors had at question ID, or that
// they share none.
type Caught struct {
	ID  uint64
	Off bool
}

// AskCaught wants to hear when the kernel has all connections that the directors have now.
type AskCaught struct{ ID uint64 }

// An owner asks the other directors all the time whether they have its address too, see proof. They
// answer from what their kernels have and answer for. Of two owners the one that came later tells
// of it, since it knows why.

// Holding says that a director has the address of an instance and answers for it.
type Holding struct {
	For   time.Duration `json:"for"`
	Owner bool          `json:"owner"` // else it has the address without being owner
}

// Tenure is the last time that a director was owner and answered for the addresses, in ages. Two that
// could not speak with each other meanwhile find out by it that they were two.
type Tenure struct {
	Began time.Duration `json:"began"`
	Ended time.Duration `json:"ended"`
	Why   string        `json:"why"` // it had become owner
}

// Neighbour is another member of the cluster, as far as adverts tell who it is.
type Neighbour struct {
	Name    string       `json:"name"`
	Host    netip.Addr   `json:"host,omitzero"`     // its address in the cluster
	Sources []netip.Addr `json:"sources,omitempty"` // from which it has said that it sends adverts
	MACs    []string     `json:"macs,omitempty"`    // of its VRRP interfaces, as formatted by MAC
	// Generation is what it has said to run; 0: it has not.
	Generation int64 `json:"generation,omitempty"`
	// Doubtful: this director has no majority, and would not know if others have joined or left.
	Doubtful bool `json:"doubtful,omitempty"`
	// Deprecated: Mortal is always false. A host answers for its VIPs after its daemon has died.
	Mortal bool `json:"mortal,omitempty"`
}

// Sends says whether adverts from an address are its own.
func (n Neighbour) Sends(src netip.Addr) bool {
	return n.Host == src || slices.Contains(n.Sources, src)
}

// Neighbours are all that are known from now on.
type Neighbours struct{ List []Neighbour }

// Whether clients reach a new owner only another host of the segment can tell: announcements get
// lost, a switch drops them or answers from a table of its own, another host has the address too.
// So the new owner asks the other directors whom they see with it, has them ask the segment, and
// announces it again until that is itself. Then it goes on to ask whether they have it too, see
// double.

// Sought is a question of another director with PeerQuery.Seek.
type Sought struct{ AskWitnesses }

// AskSegment asks who has an address, without saying so of anybody. Answers come as Claimed.
type AskSegment struct {
	Interface string
	Addr      netip.Addr
}

// ARPObservation is a host that was seen with an address: how long ago it announced it, which all hosts
// of the segment hear, and how long ago it answered a question; 0: it did not.
type ARPObservation struct {
	MAC      [6]byte       `json:"mac"`
	Told     time.Duration `json:"told,omitempty"`
	Answered time.Duration `json:"answered,omitempty"`
	// Own: it is another interface of the host that asks, whose driver knows. With two on one segment
	// either answers (arp_ignore 0).
	Own bool `json:"-"`
}

// Where adverts are filtered several directors become owner, each of them alone as far as it hears.
// So whoever has taken over because of silence tells the others, with a question; an owner that
// learns of a better one in that way makes sure of it, and yields.

// Claims is a question of another director that says of itself to be owner.
type Claims struct{ AskWitnesses }

// PeerQuery wants to know from the other directors whether they hear the owner of an instance on
// their side: this one hears nothing any more and is about to take over. A PeerReply follows from
// each that answers; who does not is not waited for.
type PeerQuery struct {
	ID       uint64     `json:"id"`
	Instance string     `json:"instance"`
	Owner    netip.Addr `json:"owner"`              // from which it sends adverts
	Priority uint8      `json:"priority,omitempty"` // of who asks, and is the owner itself
	// Of is the only director to be asked: the owner is this one, and goes unheeded.
	Of string `json:"of,omitempty"`
	// Addr is an address that this director owns: does the other one have it too? With Seek it is
	// to ask the segment who has it, and to say who was seen with it.
	Addr netip.Addr `json:"addr,omitzero"`
	Seek bool       `json:"seek,omitempty"`
	// Lease: this director would be owner, and cannot while Of has the lease.
	Lease bool `json:"lease,omitempty"`
	// Yielded is for how long this director was owner before it yielded to Of just now.
	Yielded time.Duration `json:"yielded,omitempty"`
	// Interface is where the owner should answer a ping, see PingReply.
	Interface string `json:"-"`
	// Routine: an PingReply answers the question as well, so the driver may try the ping first.
	Routine bool `json:"-"`
}

// AskWitnesses is the name of the embedded field of Claims and Sought, which is public API.
type AskWitnesses = PeerQuery

// PeerReply answers it for one director, with what its Elector.Testify says.
type PeerReply struct {
	ID    uint64        `json:"id"`
	From  string        `json:"from,omitempty"` // the director
	Hears bool          `json:"hears,omitempty"`
	Age   time.Duration `json:"age,omitempty"`  // since the last advert that it heard, or sent as the owner
	Owns  bool          `json:"owns,omitempty"` // it is the owner itself
	// Owner and Priority are its own if it is owner as well. Priority is also set with Owns.
	Owner    netip.Addr `json:"owner,omitzero"`
	Priority uint8      `json:"priority,omitempty"`
	// what was asked with PeerQuery.Addr; nil: it does not have it
	Holds *Holding         `json:"holds,omitempty"`
	Seen  []ARPObservation `json:"seen,omitempty"`
	Was   *Tenure          `json:"was,omitempty"`
	// Missed: the owner answers this one neither, see contact.
	Missed bool `json:"missed,omitempty"`
}

// PingReply says that the owner that question ID is about has answered a ping on the segment.
type PingReply struct{ ID uint64 }

func (CatchUp) event()     {}
func (Caught) event()      {}
func (AskCaught) action()  {}
func (Neighbours) event()  {}
func (Sought) event()      {}
func (AskSegment) action() {}
func (Claims) event()      {}
func (PeerQuery) action()  {}
func (PeerReply) event()   {}
func (PingReply) event()   {}
