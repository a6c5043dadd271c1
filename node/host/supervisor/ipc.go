package supervisor

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"quorate/cluster/holder"
	"quorate/ipvs"
	"quorate/node"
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
	// the vrrp worker has the other directors asked what is in Witness; back comes Testimony, that
	// of each by itself
	KindWitness Kind = "witness"
	// the vrrp worker says each second what it Wants to own; back comes what it may (Holding).
	// Nothing is said where no instance needs a lease
	KindLeases Kind = "leases"
	KindAsk    Kind = "ask"    // Question
	KindAnswer Kind = "answer" // Part of the answer to question ID, or Error says why there is none
)

// Message is what workers say to each other: one JSON object per packet of an inherited
// SOCK_SEQPACKET pair, so that a killed sender never leaves half a message.
type Message struct {
	Kind       Kind                  `json:"kind"`
	Worker     string                `json:"worker"` // vrrp or checker
	PID        int                   `json:"pid,omitempty"`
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
	// of a status, from 1, so that a receiver notices a lost one
	Part      int                 `json:"part,omitempty"`
	Last      bool                `json:"last,omitempty"`
	Entry     *node.Entry         `json:"entry,omitempty"`
	Member    string              `json:"member,omitempty"`
	Members   []string            `json:"members,omitempty"`
	Topic     string              `json:"topic,omitempty"`
	Question  *Question           `json:"question,omitempty"`
	Flows     *Flows              `json:"flows,omitempty"`
	ID        uint64              `json:"id,omitempty"`
	Off       bool                `json:"off,omitempty"`
	Data      []byte              `json:"data,omitempty"`
	Witness   []node.AskWitnesses `json:"witness,omitempty"` // at most MaxWitness
	Testimony []node.Testimony    `json:"testimony,omitempty"`
	Want      *holder.Want        `json:"want,omitempty"`
	Holding   *holder.Holding     `json:"holding,omitempty"`
}

// Question is what the cluster worker, or without one clusterctl, asks the checker worker because
// somebody wants to know: it is too much for a regular status. The last ones are about the host,
// for who is not root, and the vrrp worker answers them as well.
type Question struct {
	ID       uint64             `json:"id"`
	Services *node.ServiceQuery `json:"services,omitempty"` // answered by a node.ServicePage
	Conns    *ConnQuestion      `json:"conns,omitempty"`    // answered by Conns
	Examine  bool               `json:"examine,omitempty"`  // answered by a doctor.Report
	// which virtual servers the firewall rewrites, answered by a list of doctor.SourceNAT
	SourceNAT bool `json:"source_nat,omitempty"`
	// the host's state and its logs of so long ago, answered by a list of evidence.Piece
	Evidence time.Duration `json:"evidence,omitempty"`
	Stacks   bool          `json:"stacks,omitempty"` // of a worker itself, answered by lines
	// the name of a network namespace, answered by its interfaces with their networks
	Networks *string `json:"networks,omitempty"`
	Ping     *Ping   `json:"ping,omitempty"` // answered by true or false
	// what another director asks the vrrp worker, answered by a node.Testimony for each
	Witness []node.AskWitnesses `json:"witness,omitempty"`
	// what a configuration has the host do (host.Errands), answered by what is wrong with that
	Errands []byte `json:"errands,omitempty"`
	Part    int    `json:"part,omitempty"` // of Errands, from 1
	More    bool   `json:"more,omitempty"` // parts follow
}

const (
	maxWords = 256 // bytes of a pattern, which is compared with thousands of names
	maxConns = 10000
	// MaxWitness is how many owners one message asks for.
	MaxWitness = 100
)

// Check refuses what no cluster worker in its right mind asks.
func (q *Question) Check() error {
	var words []string
	if q.Services != nil {
		words = append(words, q.Services.Match, q.Services.After)
	}
	if q.Conns != nil {
		words = append(words, q.Conns.State)
		if q.Conns.Most < 0 || q.Conns.Most > maxConns {
			return fmt.Errorf("cannot list %d connections: the number is out of range", q.Conns.Most)
		}
	}
	if len(q.Witness) > MaxWitness {
		return fmt.Errorf("the query asks about %d owners at once, but at most %d can be reported",
			len(q.Witness), MaxWitness)
	}
	if q.Ping != nil && !q.Ping.Addr.IsValid() {
		return errors.New("the ping request has no address")
	}
	if slices.ContainsFunc(words, func(s string) bool { return len(s) > maxWords }) {
		return fmt.Errorf("the pattern is longer than %d bytes", maxWords)
	}
	return nil
}

// ForChecker says whether one thing is asked of the checker worker.
func (q *Question) ForChecker() bool {
	n := 0
	for _, is := range []bool{q.Services != nil, q.Conns != nil, q.Examine, q.SourceNAT, q.Evidence > 0} {
		if is {
			n++
		}
	}
	return n == 1
}

// Ping asks whether an address answers to an echo request within a time.
type Ping struct {
	Addr   netip.Addr    `json:"addr"`
	Within time.Duration `json:"within"`
}

// ConnQuestion asks for connections of the kernel.
type ConnQuestion struct {
	ipvs.ConnQuery
	Served bool `json:"served,omitempty"` // without copies of what other directors serve, see lvs_sync_daemon
}

// Conns are connections of the kernel.
type Conns struct {
	ipvs.ConnSum
	Cut bool `json:"cut,omitempty"` // there were too many to read all in time
}
