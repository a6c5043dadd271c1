package rollout

import (
	"time"

	"quorate/cluster"
)

// Event is an input of a machine.
type Event interface{ event() }

// Action is what its driver does next.
type Action interface{ action() }

// Tick says that the deadline has passed.
type Tick struct{}

// Events of a Push.
type (
	// BaseRead answers Read: KeyActive as a majority has it, the zero KV if there is none.
	BaseRead struct {
		Active cluster.KV
		Err    error
	}
	// Compared answers Compare.
	Compared struct {
		Unchanged bool  // the active generation means the same to every director
		Err       error // the push would undo what others have pushed
	}
	// Answered is one director's answer to Ask. With an Err there is none.
	Answered struct {
		Member string
		Err    error
	}
	// Judged answers Judge. Members is Generation.Members.
	Judged struct {
		Err     error // the push is refused
		Members []string
		// Together: those who run it do not understand the adverts of those who do not.
		Together bool
		Settle   time.Duration // how long elections take to show what it does to them
		Soak     time.Duration // how long each wave takes to show what it does to BGP
	}
	// Committed answers Commit. With an Err nobody knows whether it was executed.
	Committed struct {
		Succeeded bool
		Rev       int64 // of the store after it
		Err       error
	}
	// Seen answers Look.
	Seen struct {
		Err       error // before the commit: the push is refused
		Directors []Progress
		Missed    []string // owners of a VIP that are heard by VRRP and lack the generation
		Alive     bool     // one of these was heard since the commit: waiting does not help
		Worse     []string // than before the push, each with the director that says so
		Unowned   []string // virtual addresses that had an owner before the push; an election may give them one
		Pending   int      // health checks that the generation has changed, and that wait for an answer
		Moving    []string // virtual addresses that are about to move because of it, and to whom
		// Unrouted are the BGP sessions and routes that were lost and may return, each with its cause or "".
		Unrouted map[string]string
	}
)

// Actions of a Push.
type (
	// Read wants KeyActive from a majority.
	Read struct{}
	// Queue tells that another push is awaited, whose generation is on trial.
	Queue struct{ Behind int64 }
	// Compare asks whether the files change anything, and whether their author knows what is
	// active.
	Compare struct {
		Active cluster.Pointer
		Lost   bool // the active generation cannot be read, so that whatever is pushed is news
	}
	// Ask has each director judge the files and stage them, which is to accept adverts with the new
	// addresses: others run the generation some moments earlier. Number 0 stages nothing.
	Ask struct {
		Number  int64
		Members []string
	}
	// Judge asks whether the answers permit the push.
	Judge struct{ Agreed []string }
	// Commit is the transaction that makes the generation the active one.
	Commit struct{ Txn cluster.Txn }
	// Withdraw takes back what was staged. Nobody waits for it.
	Withdraw struct {
		Hash    string
		Members []string
	}
	// Accepted says that the generation is committed.
	Accepted struct {
		Generation cluster.Generation
		How        How
	}
	// Look asks each director how far it is. With number 0 nobody has the generation yet: what is
	// seen then is what later looks compare with.
	Look struct{ Number int64 }
	// Watch tells that the directors run the generation, and what is waited for.
	Watch struct {
		Members []string // who runs it; none: all
		Pending int
		Moving  []string
		Routes  bool // BGP sessions or routes are awaited
		Most    time.Duration
	}
	// GoingBack tells that the generation has failed. The next one has the files of the one before.
	GoingBack struct {
		Generation cluster.Generation
		Worse      []string
	}
	// Moved tells that a director runs the generation, cannot run it or does not answer any more.
	Moved struct{ Progress }
	// End is the last action.
	End struct {
		Outcome Outcome
		Err     error      // its cause, from the driver or the store
		Late    []Progress // TimedOut: who does not run it yet
		Failed  []Progress // Failed: who cannot
		Missed  []string   // Missed
		Worse   []string   // Returned: why
	}
)

// Events of a Follower.
type (
	// Changed says that this member has applied something to KeyActive, or may have.
	Changed struct{}
	// CaughtUp answers CatchUp.
	CaughtUp struct{ Err error }
	// Saved answers Save.
	Saved struct{ Err error }
	// Restarted says that the vrrp worker is a new process, which knows nothing of what was staged.
	Restarted struct{}
	// Offered is what a push asks this director to stage.
	Offered struct{ Generation cluster.Generation }
	// Withdrawn ends that, if the generation with this hash is staged.
	Withdrawn struct{ Hash string }
)

// Actions of a Follower, and of a Keeper: Commit and GoingBack.
type (
	// CatchUp wants this member's copy of the store to be as new as the leader's.
	CatchUp struct{}
	// Save writes a generation to the director's disk and makes it the one to boot from.
	Save struct{ Generation cluster.Generation }
	// Activate has the workers run the saved generation.
	Activate struct{ Generation cluster.Generation }
	// Stage has the vrrp worker accept the adverts of a generation; one without a number ends it.
	Stage struct{ Generation cluster.Generation }
)

func (Tick) event()      {}
func (BaseRead) event()  {}
func (Compared) event()  {}
func (Answered) event()  {}
func (Judged) event()    {}
func (Committed) event() {}
func (Seen) event()      {}
func (Changed) event()   {}
func (CaughtUp) event()  {}
func (Saved) event()     {}
func (Restarted) event() {}
func (Offered) event()   {}
func (Withdrawn) event() {}

func (Read) action()     {}
func (Compare) action()  {}
func (Ask) action()      {}
func (Judge) action()    {}
func (Commit) action()   {}
func (Withdraw) action() {}
func (Accepted) action() {}
func (Look) action()     {}
func (Moved) action()    {}
func (Watch) action()    {}
func (End) action()      {}
func (CatchUp) action()  {}
func (Save) action()     {}
func (Activate) action() {}
func (Stage) action()    {}

func (Queue) action()     {}
func (GoingBack) action() {}

// How a generation came to be committed.
type How uint8

// Ways to a committed generation.
const (
	_       How = iota
	Now         // by this push
	Earlier     // by an earlier attempt of it, whose answer was lost
	Other       // by somebody else, who pushed the same at the same time
)

// State is how far a director is with a generation.
type State uint8

// States of a director.
const (
	_       State = iota
	Waiting       // it has not got it, or its workers are on their way
	Running
	Refusing // it cannot save or run it
	Silent
)

// Progress is the state of one director.
type Progress struct {
	Member  string
	State   State
	Detail  string
	Unsaved bool // Refusing: not even its disk has the generation
	Owns    int  // virtual addresses
	Takes   bool // it gets one at once that another director has to give up first
	Active  bool // routers send it traffic for an active-active VIP
}

// Outcome says how a push ended.
type Outcome uint8

// Outcomes. After those up to Raced nothing was changed.
const (
	_         Outcome = iota
	Unchanged         // the active generation is the same already
	Checked           // DryRun: it could be pushed
	Refused           // by Compared or Judged
	NoQuorum          // the active generation could not be read
	Invalid           // the generation cannot be stored
	TooLarge          // it does not fit into a transaction
	Raced             // others were faster, again and again
	Unsure            // it may be committed or not
	Active            // every director that answers runs it
	Failed            // it is committed, and a director cannot run it
	TimedOut          // it is committed, and a director takes too long
	Missed            // it is committed, and an owner of a VIP that lives does not get it
	Returned          // something got worse, and the cluster runs the files of before again
	Abandoned         // it is on trial, and the store does not answer: the leader returns
)
