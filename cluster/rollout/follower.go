package rollout

import (
	"fmt"
	"time"

	"quorate/cluster"
)

const (
	// RetryEvery is how often a follower repeats what may succeed later: a full disk, a copy that
	// is behind.
	RetryEvery = 2 * time.Second
	// maxAhead is how far beyond the newest generation a push may stage. A member that lies would
	// fill the disk with numbers that no push ever reaches, so that nobody clears them away.
	maxAhead = 20
	// keepOffered is how long the files of a push are kept in memory for the commit to come.
	keepOffered = time.Minute
)

// Status is how far a director is. Number 0 stands for none.
type Status struct {
	Committed int64              // active in this member's copy of the store
	Trial     *cluster.Trial     // of Committed; nil: it stays
	Saved     cluster.Generation // on this director's disk, and the one to boot from; without files
	Failed    int64              // the generation that cannot be taken over
	Err       error              // and why
}

// Follower is the machine that brings the active generation to one director.
type Follower struct {
	name    string
	local   LocalStore
	now     time.Duration
	status  Status
	saving  cluster.Generation // being saved; Number 0: nothing is
	behind  bool               // a CatchUp is not answered yet
	caught  bool               // the copy is known to be current
	changed bool               // while one of these was going on
	due     time.Duration      // of the next attempt
	retry   bool
	staged  cluster.Pointer
	offer   cluster.Generation // staged by a push, with its files; Number 0: none, or long ago
	since   time.Duration      // when it was
	// what the vrrp worker ran before, so that it still accepts its adverts; 0: nothing
	ran int64
	out []Action
}

// NewFollower is for the member with that name. It begins with what the director's disk has, the
// zero Generation if nothing was ever pushed. It wants a Changed.
func NewFollower(name string, saved cluster.Generation) *Follower {
	return &Follower{name: name, status: Status{Saved: saved.Head()}}
}

// Follow gives the follower a store that has just been opened.
func (f *Follower) Follow(r LocalStore) {
	f.local, f.saving, f.behind, f.caught = r, cluster.Generation{}, false, false
}

// Status is how far the director is.
func (f *Follower) Status() Status { return f.status }

// Ready returns what to do now, in order, and forgets it.
func (f *Follower) Ready() []Action {
	out := f.out
	f.out = nil
	return out
}

// Deadline is the next instant at which Step(now, Tick{}) is wanted.
func (f *Follower) Deadline() (time.Duration, bool) { return f.due, f.retry }

// Step takes one input.
func (f *Follower) Step(now time.Duration, ev Event) {
	f.now = max(f.now, now)
	switch ev := ev.(type) {
	case Changed:
		f.look()
	case Tick:
		if f.now-f.since > keepOffered {
			f.offer = cluster.Generation{}
		}
		if f.retry && f.now >= f.due {
			f.look()
		}
	case CaughtUp:
		if f.behind {
			f.behind, f.caught = false, ev.Err == nil
			f.again(ev.Err != nil)
		}
	case Saved:
		if f.saving.Number > 0 {
			f.saved(ev.Err)
		}
	case Restarted:
		f.staged, f.ran = cluster.Pointer{}, 0
		f.look()
	case Offered:
		f.offered(ev.Generation)
	case Withdrawn:
		if f.staged.Hash == ev.Hash && f.staged.Number > 0 && f.saving.Hash != ev.Hash {
			f.staged, f.offer = cluster.Pointer{}, cluster.Generation{}
			f.out = append(f.out, Stage{})
		}
	}
}

// look compares what is active with what this director has.
func (f *Follower) look() {
	if f.local == nil {
		return
	}
	if f.behind || f.saving.Number > 0 {
		f.changed = true
		return
	}
	f.retry, f.changed = false, false
	kv, _ := find(f.local, cluster.KeyActive)
	all := generations(f.local)
	newest, intact := all.Newest(kv)
	on, err := cluster.DecodeActive(kv.Value)
	if err != nil || !intact {
		on = cluster.Active{Pointer: newest} // a trial that cannot be read is none
	}
	active := on.Runs(f.name)
	if f.status.Committed, f.status.Trial = newest.Number, on.Trial; !intact {
		f.status.Committed = 0
		f.fail(0, fmt.Errorf("a member wrote an invalid value to the store key %s",
			cluster.KeyActive))
		return
	}
	have := f.status.Saved
	switch {
	case active.Number == 0:
	case active.Number < have.Number && have.Number-active.Number <= cluster.MaxJump: // else an older version has saved what no push wrote
		f.older(active.Number)
	case active == have.Pointer():
		f.status.Failed, f.status.Err = 0, nil
		f.accept(on)
	default:
		f.take(all, active)
	}
}

// accept has the adverts accepted of the members that run the other generation of a trial. Most
// know it already: from the push that staged it, or because they have run it themselves.
func (f *Follower) accept(on cluster.Active) {
	if on.Trial == nil {
		return
	}
	other := on.Trial.Before
	if f.status.Saved.Number == other.Number {
		other = on.Pointer
	}
	if other == f.staged || other.Number == f.ran {
		return
	}
	if g, ok := generation(f.local, other.Number); ok {
		f.staged = other
		f.out = append(f.out, Stage{Generation: g})
	}
}

// older: numbers only grow, so that a copy in which an older generation is active was just opened
// and has not everything yet. If it has, what this director runs was acknowledged and is lost in
// the cluster: it stays here until the next push.
func (f *Follower) older(active int64) {
	if !f.caught {
		f.behind = true
		f.out = append(f.out, CatchUp{})
		return
	}
	f.fail(active, fmt.Errorf("the cluster went back to generation %d, because the other directors were "+
		"restored from older copies. This director keeps running the newer generation %d",
		active, f.status.Saved.Number))
	f.later()
}

func (f *Follower) take(all cluster.Generations, active cluster.Pointer) {
	g, err := all.ReadKnowing(active.Number, f.offer)
	if err == nil && g.Pointer() != active {
		err = fmt.Errorf("generation %d has hash %s, expected %s", g.Number, g.Hash, active.Hash)
	}
	if err != nil {
		f.fail(active.Number, err)
		f.later()
		return
	}
	f.saving = g
	f.out = append(f.out, Save{Generation: g})
}

func (f *Follower) saved(err error) {
	g := f.saving
	f.saving = cluster.Generation{}
	if err != nil {
		f.fail(g.Number, err)
		f.again(true)
		return
	}
	f.out = append(f.out, Activate{Generation: g})
	f.staged, f.offer, f.ran = cluster.Pointer{}, cluster.Generation{}, f.status.Saved.Number
	f.status = Status{Committed: f.status.Committed, Trial: f.status.Trial, Saved: g.Head()}
	f.again(false)
}

// again looks once more if something has changed meanwhile, or later if what was tried has failed.
func (f *Follower) again(failed bool) {
	switch {
	case f.changed || !failed:
		f.look()
	default:
		f.later()
	}
}

func (f *Follower) later() { f.due, f.retry = f.now+RetryEvery, true }

func (f *Follower) fail(n int64, err error) { f.status.Failed, f.status.Err = n, err }

// offered stages a generation that a push is about to commit.
func (f *Follower) offered(g cluster.Generation) {
	if newest := max(f.status.Committed, f.status.Saved.Number); g.Number < 1 || g.Number > newest+maxAhead {
		return
	}
	f.staged, f.offer, f.since = g.Pointer(), g, f.now
	f.out = append(f.out, Stage{Generation: g})
}
