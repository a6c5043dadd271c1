package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// KV is one key with its value. Revisions count committed transactions that changed something; the
// first is 1.
type KV struct {
	Key       string `json:"key"`
	Value     []byte `json:"value"`
	CreateRev int64  `json:"create_rev"`
	ModRev    int64  `json:"mod_rev"`
	// Lease: the key is deleted when that ends. Each write of the key sets it anew.
	Lease LeaseID `json:"lease,omitempty,string"`
}

// Compare is a condition of a transaction. With ModRev 0 the key must not exist.
type Compare struct {
	Key    string `json:"key"`
	ModRev int64  `json:"mod_rev"`
}

// Op is a write. A nil Value deletes the key.
type Op struct {
	Key   string `json:"key"`
	Value []byte `json:"value"` // nil: delete
	// Lease is who keeps the key, 0: it stays until it is deleted.
	Lease LeaseID `json:"lease,omitempty,string"`
}

// Txn is applied whole or not at all: if every Compare holds, Then, else Else.
type Txn struct {
	If   []Compare `json:"if,omitempty"`
	Then []Op      `json:"then,omitempty"`
	Else []Op      `json:"else,omitempty"`
}

// TxnResult is the outcome of an applied Txn.
type TxnResult struct {
	Succeeded bool  // the Compares held
	Rev       int64 // store revision after it
}

// Event is one change seen by a Watch. A deletion has a nil Value and the ModRev of the deletion.
type Event struct {
	KV
	Deleted bool
}

// Watcher delivers events in revision order.
type Watcher interface {
	// Next blocks for the next batch: all events of one revision. It fails with ErrCompacted when
	// the history it needs is gone (the caller reads anew and watches from there), ErrClosed,
	// ErrFailed, or ctx's error.
	Next(ctx context.Context) ([]Event, error)
	Close()
}

// Store is the contract of the replicated store; raftstore and etcdstore keep it alike.
// All methods may be called from several goroutines.
type Store interface {
	// Get is linearizable. A missing key is ErrNotFound.
	Get(ctx context.Context, key string) (KV, error)
	// Range is linearizable and returns the keys with the prefix, sorted, and the revision it was
	// read at.
	Range(ctx context.Context, prefix string) ([]KV, int64, error)
	// LocalRange is what this member has applied so far: it needs no quorum and may be old.
	LocalRange(prefix string) ([]KV, int64)
	// Txn commits and returns once this member has applied it. After ErrTimeout or ErrNoQuorum its
	// outcome is unknown: it may still commit. Callers make retries harmless with a Compare. If it
	// would write a key with a lease that has ended it writes nothing and fails with
	// ErrLeaseNotFound. One that would make the store larger than MaxBytes fails with ErrFull.
	Txn(ctx context.Context, t Txn) (TxnResult, error)
	// Grant makes a lease of MinTTL to MaxTTL. Unless KeepAlive is called within ttl it ends, and
	// its keys are deleted. It never ends before, but some seconds later, and not while there is no
	// quorum.
	Grant(ctx context.Context, ttl time.Duration) (LeaseID, error)
	// KeepAlive gives the lease its whole time again. It fails with ErrLeaseNotFound after the end.
	KeepAlive(ctx context.Context, id LeaseID) error
	// Watch delivers changes of keys with the prefix and a revision >= rev; with rev 0 those after
	// what this member has applied now.
	Watch(prefix string, rev int64) Watcher
	Status() Status
}

// Member is one director of the cluster as the store knows it.
type Member struct {
	ID      uint64 `json:"id,string"`
	Name    string `json:"name"`    // node name = config-id
	Address string `json:"address"` // host:port of its cluster listener (raft and API over mTLS)
	// Key is what the member proves to have on every connection. Only itself can replace it.
	Key Key `json:"key,omitzero"`
	// Learner: it has all that the others have and no vote. The store decides who votes.
	Learner bool `json:"learner,omitempty"`
	// Witness: it only votes. Nothing is pushed to it, and it takes no part in VRRP.
	Witness bool `json:"witness,omitempty"`
}

// Status is this member's view of consensus; it needs no quorum.
type Status struct {
	Self      Member   `json:"self"`
	Members   []Member `json:"members"`       // sorted by name
	Leader    uint64   `json:"leader,string"` // 0: none known
	Term      uint64   `json:"term"`
	Commit    uint64   `json:"commit"`
	Applied   uint64   `json:"applied"`
	HasQuorum bool     `json:"has_quorum"` // a leader is known and was heard within an election time-out
	Rev       int64    `json:"rev"`
	Failed    string   `json:"failed,omitempty"` // why the store stopped: "disk failed: …"
	Full      string   `json:"full,omitempty"`   // why it takes no writes until there is room
	// it stopped because this member was taken out, which is proven
	Removed bool `json:"removed,omitempty"`
	// Unreached are members to which this one has had no connection for some seconds. They may have
	// one to this member.
	Unreached []uint64 `json:"unreached,omitempty"`
	// Refused is what this member does not take from others. It goes on without.
	Refused []Refusal `json:"refused,omitempty"`
	// Etcd is the one that has the majority; nil: the members have it.
	Etcd *EtcdStatus `json:"etcd,omitempty"`
}

// EtcdStatus is how a member stands with its etcd.
type EtcdStatus struct {
	Endpoints []string `json:"endpoints"`
	Error     string   `json:"error,omitempty"` // why it is of no use
	// Todo is the remedy, and is set only if this member's credentials are known to be the cause.
	Todo string `json:"todo,omitempty"`
}

// Refusal is something that was sent to a member and is wrong.
type Refusal struct {
	Member string `json:"member,omitempty"` // whose messages; empty: an entry of the common log
	Reason string `json:"reason"`
	Todo   string `json:"todo,omitempty"`
	Times  int    `json:"times"`
	// Late: a member that was held up or cut off sends the like for a while. It is no alarm.
	Late bool `json:"late,omitempty"`
}

// ProvesRemoval reports whether member self has been taken out, when those in denied say so and
// members is the list that self still has. One denial is no proof: a newcomer knows nobody yet, and
// a member may be wrong or lie. A removal needs a majority of the voters, so that many know of it,
// or with two members the other one.
func ProvesRemoval(members []Member, self uint64, denied []uint64) bool {
	voters, say := 0, 0
	for _, m := range members {
		if m.Learner && m.ID != self {
			continue
		}
		voters++
		if m.ID != self && slices.Contains(denied, m.ID) {
			say++
		}
	}
	return say > 0 && say >= min(voters/2+1, voters-1)
}

// Errors of a Store. Test with errors.Is.
var (
	ErrNotFound  = errors.New("key not found")
	ErrNoQuorum  = errors.New("no quorum")                         // no leader answered in time
	ErrTimeout   = errors.New("timed out; the outcome is unknown") // proposed, not seen committed
	ErrCompacted = errors.New("history was compacted")
	ErrFuture    = errors.New("that revision does not exist yet")
	ErrClosed    = errors.New("store is closed")
	// the disk refused a write; nothing more is accepted
	ErrFailed    = errors.New("store has failed")
	ErrReadOnly  = errors.New("this member rejects writes") // its disk is full
	ErrFull      = errors.New("the store is full")          // nothing was written
	ErrNotLeader = errors.New("this member is not the leader")

	ErrLeaseNotFound = errors.New("no such lease, or it has expired")
)

// StoreError is an error of a store that carries its own explanation and remedy.
type StoreError struct {
	Err    error // one of the above
	Reason string
	Todo   string
}

func (e *StoreError) Error() string { return e.Err.Error() + ": " + e.Reason }
func (e *StoreError) Unwrap() error { return e.Err }

// NeededError refuses to remove a voter without whom those who stay would have no majority.
type NeededError struct {
	Member string   // who was to be removed
	Stay   int      // how many voters would stay
	Silent []string // those of them who do not answer
	Behind []string // those of them who answer, and do not have the whole log yet
}

func (e *NeededError) Error() string {
	var why []string
	if n := len(e.Silent); n > 0 {
		why = append(why, strings.Join(e.Silent, ", ")+map[bool]string{true: " does not answer",
			false: " do not answer"}[n == 1])
	}
	if n := len(e.Behind); n > 0 {
		why = append(why, strings.Join(e.Behind, ", ")+map[bool]string{true: " is", false: " are"}[n == 1]+
			" still catching up")
	}
	return fmt.Sprintf("without %s, the cluster would have no majority: of the %d remaining members, %s", e.Member,
		e.Stay, strings.Join(why, " and "))
}

// Generation is one pushed configuration. Files holds everything the reader opened, by the path it
// used.
type Generation struct {
	Number  int64     `json:"number"`
	ID      string    `json:"id"` // chosen by the pusher, so that a retry finds its own
	Author  string    `json:"author"`
	Time    time.Time `json:"time"`
	Message string    `json:"message,omitempty"`
	Source  string    `json:"source,omitempty"` // NODE:PATH of the main file where it was pushed from
	// Again is the earlier generation whose files these are, if somebody went back to it.
	Again int64 `json:"again,omitempty"`
	// Members are the ids of those that it was pushed with, see MadeFor.
	Members []string          `json:"members,omitempty"`
	Main    string            `json:"main"`
	Files   map[string]string `json:"files"`
	Hash    string            `json:"hash"` // sha256 over Main and Files, hex
	sealed  *sealed
}
