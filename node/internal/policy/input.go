package policy

import (
	"time"

	"quorate/internal/rules/fitness"
	"quorate/node/internal/event"
	"quorate/node/internal/peers"
	"quorate/vrrp"
)

// Input is everything that the policy may depend on.
type Input struct {
	Now       time.Duration
	Settings  Settings
	Router    Router
	Director  Director
	Contest   Contest
	Lease     Lease
	Isolation Isolation
	Tracks    []vrrp.Tracked
	// Keepalived says why a keepalived on this host keeps the instance from becoming MASTER, or is empty.
	Keepalived string
	// GroupTracks are the Tracks of its whole sync group. They matter only with an override.
	GroupTracks []vrrp.Tracked
	Boost       uint8 // the priority of a recent fast takeover; 0 if there was none
	Primary     bool  // the instance follows a "primary" script
	// Unconfirmed says why the "primary" script that the instance follows passes only by its last result.
	Unconfirmed string

	Overrides []event.VIPOrder // all that have not expired, oldest first
	Applied   *event.VIPOrder  // the Decision.Override that is in force
	Passed    bool             // the checks have passed at some time since Applied was put in force
	// Commit says that the caller is about to put Decision.Override in force.
	Commit bool

	Finding peers.Finding // what has just become known; may be nil
}

// Settings change only with the configuration, the member list and the driver's capabilities.
type Settings struct {
	Name          string
	Group         []string // the members of its sync group
	Priority      uint8    // as configured
	PreemptBelow  uint8    // it preempts only masters with a lower priority; 0 with nopreempt
	Members       int      // the other directors
	AskPeers      bool     // false with "takeover vrrp"
	Leased        bool     // "takeover quorum" applies
	WithoutQuorum string
	DeadInterval  time.Duration // 0: only missed adverts count
	Auto          bool          // DeadInterval was chosen by "dead_interval auto"
	// ForeignPeer says that a unicast peer is not a director. It may have a better priority, and waits
	// for missed adverts.
	ForeignPeer bool
	KeptBy      string // a member that owns the instance and runs local changes
	// KnowsAll says that other directors run the instance, and that there is no other router.
	KnowsAll  bool
	Immediate bool // see isolation.Immediate
}

// Router is the state of the election.
type Router struct {
	State          vrrp.State
	Priority       uint8
	HasMaster      bool
	MasterPriority uint8
	CannotSend     bool // its adverts do not leave this host
	Delays         bool // preempt_delay has not passed since it became BACKUP
	Replaced       bool // it has stepped down from MASTER to BACKUP, and has received no advert since
}

// Director is the state of this director as a whole.
type Director struct {
	CrashLoop  bool // the vrrp worker crashed repeatedly a short time ago
	PushStaged bool // other members may already run the next generation
	// UnconfirmedSince is when the director's connections last became fitness.Unconfirmed.
	UnconfirmedSince time.Duration
}

// Contest is how this director compares with the owner.
type Contest struct {
	Own   fitness.Facts
	Owner *fitness.Facts // by its own last answer; nil if there is none
	Stale bool           // that answer is old, although the owner's priority has not fallen since
	// Shared says that this director had the owner's faults too when it got the answer, and that the next one is due.
	Shared bool
	// Weakened says that the owner wants to leave, or that its priority has fallen and it has not said why.
	Weakened bool
	// Steady says that the owner is a member whose priority no tracker can lower. It would stop its adverts if it failed,
	// so they vouch for it even if it does not answer.
	Steady   bool
	Foreign  bool // the owner is no member, so it cannot be asked
	WaitOver bool // flows_wait has passed since a preemption was first prevented
	Bounded  bool // the file sets flows_wait
	Succession
}

// Succession tells a database's new primary from the one that it has replaced, while the checks of both pass.
type Succession struct {
	// Outranks is the priority of an owner that was silent when this director was promoted, or 0.
	Outranks uint8
	// Deposed says that this director lost the VIP to its "primary" script, and may not have been a replica since.
	Deposed bool
	// Rival says that this director's script has passed beside that of a healthy owner, or after a hang in which it lost
	// the VIP.
	Rival bool
	// OwnerWaits says that the owner advertises the lowest priority, as it does while its script hangs.
	OwnerWaits bool
}

// sparesOwner reports whether an owner that waits for a successor is to keep the VIP. Only a director that was promoted
// meanwhile is that successor. Any other is more likely the owner's predecessor.
func (s Succession) sparesOwner() bool { return s.OwnerWaits && s.Rival }

// Lease is what is known of the instance's lease.
type Lease struct {
	Granted    bool
	Until      time.Duration // the end of this director's leases
	Holder     string        // another director that holds it
	QuorumLost bool
	Grace      time.Duration // until this instant a master may continue while it asks for its first lease
	Problem    string        // why the store grants no leases
}

// Decision is the policy's answer.
type Decision struct {
	Constrain  vrrp.Constrain
	Priority   vrrp.Evaluation
	HoldUntil  time.Duration   // the end of the permission to hold the VIP
	Override   *event.VIPOrder // the one that applies, or nil
	CheckFails bool            // on this instance or in its sync group, see vrrp.Tracked.CheckFails

	WatchLink   bool // Isolation.Is would count, so the interface is to be watched
	PingMaster  bool // peers.MasterSilent would count, so the master is to be pinged
	CheckMaster bool // peers.MasterUnreachable would count, so its reachability is to be checked
	// Force asks the caller to add an override that replaces the master. That override needs the highest
	// Outbid of the sync group as its priority. With CheckFails, it also needs WhileFailing.
	Force  bool
	Outbid int
}
