package supervisor

import (
	"time"

	"quorate/cluster/holder"
	"quorate/internal/rules/fitness"
	"quorate/internal/rules/stranded"
	"quorate/node"
	"quorate/node/announce"
)

// Kind says what a Message means.
type Kind string

// Kinds of Message. "stage", "apply", "orders", "members", "behind" and "ask" go from the cluster
// worker to the vrrp and checker workers, all others the other way, if nothing else is said.
const (
	KindHello Kind = "hello" // a worker started; the other end answers with what it should know
	KindAlive Kind = "alive" // a worker's event loop turns, every second
	// generation Generation is saved as staged: other members may run it any moment now; 0: its
	// push has failed
	KindStage Kind = "stage"
	KindApply Kind = "apply" // generation Generation is saved and active: run it
	// the operators' orders have changed on the disk, or for the vrrp worker the keys for adverts
	KindOrders Kind = "orders"
	// the directors of the cluster are Members, and this one is Member; the vrrp worker reads on
	// the disk how their adverts are known
	KindMembers Kind = "members"
	KindApplied Kind = "applied" // Generation runs here, or Error says why not
	// the whole status, in parts of at most 100 objects; Last marks the last part
	KindStatus Kind = "status"
	KindEntry  Kind = "entry" // one journal entry
	// both ways: what Member says about Topic now; it replaces what it said before
	KindState Kind = "state"
	KindFlows Kind = "flows" // both ways: Flows
	// to the vrrp worker: the kernel may lack connections of other directors. It asks when that is
	// over
	KindBehind Kind = "behind"
	// both ways: has the kernel all connections that there are at question ID? It has them now, or
	// they are not shared (Off)
	KindCaught Kind = "caught"
	// KindFitness goes from the checker worker through the cluster worker to the vrrp worker, on each change.
	KindFitness Kind = "fitness"
	// KindMisdelivered tells the vrrp worker that the network delivers a VIP of the instance Topic to Member.
	KindMisdelivered Kind = "misdelivered"
	// the vrrp worker has the other directors asked what is in Witness; back comes Testimony, that
	// of each by itself
	KindWitness Kind = "witness"
	// the vrrp worker says each second what it Wants to own; back comes what it may (Holding).
	// Nothing is said where no instance needs a lease
	KindLeases Kind = "leases"
	// KindPlan goes from the checker worker to the bgp worker, which replies with KindSessions. Both are
	// sent on each change and every second.
	KindPlan     Kind = "plan"
	KindSessions Kind = "sessions"
	KindAsk      Kind = "ask"    // Question
	KindAnswer   Kind = "answer" // Part of the answer to question ID, or Error says why there is none
)

// Message is what workers say to each other: one JSON object per packet of an inherited
// SOCK_SEQPACKET pair, so that a killed sender never leaves half a message.
type Message struct {
	Kind       Kind                  `json:"kind"`
	Worker     string                `json:"worker"` // vrrp or checker
	PID        int                   `json:"pid,omitempty"`
	Crashes    int                   `json:"crashes,omitempty"` // in a hello: see the function Crashes
	Generation int64                 `json:"generation,omitempty"`
	Error      string                `json:"error,omitempty"`
	Instances  []node.InstanceStatus `json:"instances,omitempty"`
	Services   []node.ServiceStatus  `json:"services,omitempty"` // the worst
	Counts     node.ServiceCounts    `json:"counts,omitzero"`    // of all
	// how late this worker served its deadlines in the last minute, the worst
	Late  time.Duration      `json:"late,omitempty"`
	Spare time.Duration      `json:"spare,omitempty"` // see api.WorkerStatus
	Keys  int64              `json:"keys,omitempty"`  // see api.WorkerStatus
	ARPs  uint64             `json:"arps,omitempty"`  // see api.WorkerStatus
	Heard []node.HeardRouter `json:"heard,omitempty"` // the census of the vrrp worker
	// what the vrrp worker tracks
	Trackers   []node.TrackerStatus `json:"trackers,omitempty"`
	Conditions []node.Condition     `json:"conditions,omitempty"` // what is wrong and not over
	Probes     []fitness.Probe      `json:"probes,omitempty"`     // those of the checker worker
	Drains     []stranded.Drain     `json:"drains,omitempty"`     // likewise
	// of a status, from 1, so that a receiver notices a lost one
	Part      int              `json:"part,omitempty"`
	Last      bool             `json:"last,omitempty"`
	Entry     *node.Entry      `json:"entry,omitempty"`
	Member    string           `json:"member,omitempty"`
	Members   []string         `json:"members,omitempty"`
	Topic     string           `json:"topic,omitempty"`
	Question  *Question        `json:"question,omitempty"`
	Flows     *Flows           `json:"flows,omitempty"`
	Fitness   *node.Fitness    `json:"fitness,omitempty"`
	ID        uint64           `json:"id,omitempty"`
	Off       bool             `json:"off,omitempty"`
	Data      []byte           `json:"data,omitempty"`
	Witness   []node.PeerQuery `json:"witness,omitempty"` // at most MaxWitness
	Testimony []node.PeerReply `json:"testimony,omitempty"`
	Want      *holder.Want     `json:"want,omitempty"`
	Holding   *holder.Holding  `json:"holding,omitempty"`
	Plan      *announce.Plan   `json:"plan,omitempty"`
	BGP       *announce.Status `json:"bgp,omitempty"` // part of a status, or the sessions of KindSessions
}
