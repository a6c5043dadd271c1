package event

import (
	"net/netip"
	"time"

	"quorate/internal/rules/fitness"
	"quorate/internal/rules/isolation"
)

// CatchUp reports that this host may lack connections of other directors, after a start or an interruption
// of connection sync. It is not fit until a Caught.
type CatchUp struct{}

// Caught reports that the kernel has all connections as of AskCaught ID. Off says that the directors share
// none.
type Caught struct {
	ID  uint64
	Off bool
}

// AskCaught asks for a Caught when the kernel has all connections that the directors have now.
type AskCaught struct{ ID uint64 }

// Holding says that a director has an instance's VIP and answers for it.
type Holding struct {
	For   time.Duration `json:"for"`
	Owner bool          `json:"owner"` // false for a stray VIP
	// Awake is the time since a stall during which the fence silenced the director; 0 if there was none.
	Awake time.Duration `json:"awake,omitempty"`
}

// Tenure is the last period in which a director was master, given as ages. It reveals a split brain
// between directors that could not communicate at the time.
type Tenure struct {
	Began time.Duration `json:"began"`
	Ended time.Duration `json:"ended"`
	Why   string        `json:"why"`             // it became master
	Awake time.Duration `json:"awake,omitempty"` // see Holding
}

// Neighbour is another member of the cluster.
type Neighbour struct {
	Name    string       `json:"name"`
	Host    netip.Addr   `json:"host,omitzero"`     // its address in the cluster
	Sources []netip.Addr `json:"sources,omitempty"` // of its adverts, as it has reported them
	MACs    []string     `json:"macs,omitempty"`    // of its VRRP interfaces, as formatted by MAC
	// Generation is the one that it runs; 0 if unknown.
	Generation int64 `json:"generation,omitempty"`
	// Doubtful says that the member list may be out of date: this director has no majority or lacks its address, or the
	// cluster worker has not yet confirmed the list to a new vrrp worker.
	Doubtful bool `json:"doubtful,omitempty"`
	// Keeps lists the instances that it owns with local changes, which this director must not preempt.
	Keeps []string `json:"keeps,omitempty"`
	// Stances has its part in each election, by instance.
	Stances map[string]isolation.Stance `json:"stances,omitempty"`
	// Mortal has no effect. Release 0.7.0 stored it.
	Mortal bool `json:"mortal,omitempty"`
}

// Neighbours replaces the list of members.
type Neighbours struct{ List []Neighbour }

// Sought is another director's query with Seek.
type Sought struct{ PeerQuery }

// AskSegment sends an ARP or ND probe that changes no host's cache. Replies arrive as Claimed.
type AskSegment struct {
	Interface string
	Addr      netip.Addr
}

// AskNeighbour performs isolation.Ask. The first packet is reported as Answered.
type AskNeighbour struct {
	isolation.Ask
	VIPs []netip.Addr // at least one
}

// AskGateway sends an ARP request or a neighbour solicitation to the default gateway of a VIP.
type AskGateway struct {
	Interface string
	VIP       netip.Addr
}

// GatewayAnswered is the reply. It also says that there is no gateway to ask.
type GatewayAnswered AskGateway

// ARPObservation is a host that was seen with a VIP: how long ago it announced the VIP, and how long ago
// it answered a probe. 0 means never.
type ARPObservation struct {
	MAC      [6]byte       `json:"mac"`
	Told     time.Duration `json:"told,omitempty"`
	Answered time.Duration `json:"answered,omitempty"`
	// Own is set by the asker's driver for its other interfaces on the segment, which also answer with
	// arp_ignore 0.
	Own bool `json:"-"`
}

// Claims is another director's query with Priority or Yielded, or one to all members that this director has
// answered with Owns.
type Claims struct{ PeerQuery }

// PeerQuery asks other directors about an instance; peers.Kind lists the purposes. Each director that
// answers causes a PeerReply, and nothing waits for the others.
type PeerQuery struct {
	ID       uint64     `json:"id"`
	Instance string     `json:"instance"`
	Owner    netip.Addr `json:"owner"`              // the source address of the adverts in question
	Priority uint8      `json:"priority,omitempty"` // of the asker, if it is or would be master
	// Of, if set, is the only director to ask.
	Of string `json:"of,omitempty"`
	// Addr is a VIP of the asker, which wants to know who else holds it. With Seek the receiver also
	// probes the segment and reports who answers.
	Addr netip.Addr `json:"addr,omitzero"`
	Seek bool       `json:"seek,omitempty"`
	// Contact names a member that does not answer the asker. The receiver tries it too, see PeerReply.Missed.
	Contact string `json:"contact,omitempty"`
	// Lease says that the asker would be master if it had the lease.
	Lease bool `json:"lease,omitempty"`
	// Yielded is how long the asker was master before it yielded to Of just now.
	Yielded time.Duration `json:"yielded,omitempty"`
	// Interface, if set, is where the driver also pings Owner, see PingReply.
	Interface string `json:"-"`
	// Routine says that a PingReply is answer enough, so the driver may try the ping first.
	Routine bool `json:"-"`
}

// PeerReply is one director's answer, from its Elector.Testify.
type PeerReply struct {
	ID    uint64        `json:"id"`
	From  string        `json:"from,omitempty"` // the director
	Hears bool          `json:"hears,omitempty"`
	Age   time.Duration `json:"age,omitempty"`  // of the last advert that it received, or sent as master
	Owns  bool          `json:"owns,omitempty"` // it is the master in question
	// Mute comes with Owns, and says that its kernel refuses to send its adverts.
	Mute bool `json:"mute,omitempty"`
	// Admits comes with Mute, and says that it has accepted a new connection from the asking director.
	Admits bool `json:"admits,omitempty"`
	// Resigns says that it is drained. Older releases set it only with Owns.
	Resigns bool `json:"resigns,omitempty"`
	// Owner and Priority are its own if it is another master. Priority is also set with Owns. A backup
	// sets Owner alone, if it has just heard another master than the one in question.
	Owner    netip.Addr `json:"owner,omitzero"`
	Priority uint8      `json:"priority,omitempty"`
	// Holds answers PeerQuery.Addr; nil if it does not have the VIP.
	Holds *Holding         `json:"holds,omitempty"`
	Seen  []ARPObservation `json:"seen,omitempty"`
	Was   *Tenure          `json:"was,omitempty"`
	// Missed says that the master does not answer this director either.
	Missed bool `json:"missed,omitempty"`
	// Fitness comes with Owns, and from any master that is the only one asked. Older releases may omit it.
	Fitness *fitness.Facts `json:"fitness,omitempty"`
}

// PingReply reports that the ping of a PeerQuery was answered.
type PingReply struct{ ID uint64 }

func (CatchUp) event()         {}
func (Caught) event()          {}
func (AskCaught) action()      {}
func (Neighbours) event()      {}
func (Sought) event()          {}
func (AskSegment) action()     {}
func (AskNeighbour) action()   {}
func (AskGateway) action()     {}
func (GatewayAnswered) event() {}
func (Claims) event()          {}
func (PeerQuery) action()      {}
func (PeerReply) event()       {}
func (PingReply) event()       {}
