package rollout

import (
	"errors"
	"slices"
	"time"

	"quorate/cluster"
)

// Times and bounds of a push.
const (
	AskBudget = 5 * time.Second // for answers; who is silent does not hold up a push
	MaxRaces  = 5               // lost races for the next number before a push gives up
)

// LocalStore is this member's copy of the store, see cluster.Store.
type LocalStore interface {
	LocalRange(prefix string) ([]cluster.KV, int64)
}

// Request is what somebody wants pushed.
type Request struct {
	Generation cluster.Generation // without number and hash
	Members    []string           // names of the directors to ask
	DryRun     bool               // commit nothing
	Wait       time.Duration      // how long the directors may take to run it
	Trial      *Terms             // nil: it stays, whatever comes of it
	Packed     bool               // every member reads Generation.Pack, and the history may end
	Cache      cluster.Cache      // may be nil
}

// Push is the machine of one push.
type Push struct {
	Request
	local  LocalStore
	now    time.Duration
	step   step
	due    time.Duration // the step's deadline
	began  time.Duration
	last   time.Duration // of following
	base   cluster.KV    // KeyActive as read; if that leads nowhere, with a pointer to the newest generation
	lost   bool          // it led nowhere
	agreed []string      // who answered
	open   map[string]bool
	asked  bool
	staged string // hash of what was staged
	unsure error
	races  int
	states map[string]State
	// silentSince holds the directors that were Silent at the last look.
	silentSince map[string]time.Duration
	pause       time.Duration // between two looks
	trial
	out []Action
}

// step is what a push waits for.
type step uint8

const (
	_ step = iota
	reading
	queueing // somebody else's generation is on trial
	comparing
	asking
	judging
	committing
	sighting // how things are before the commit
	blocked  // how they are does not permit it at the moment
	looking
	resting   // between two looks
	turning   // the trial goes on, or ends
	rereading // somebody else has changed it, or may have
	cutOff    // from the store during the trial
	ended
)

// NewPush begins a push.
func NewPush(now time.Duration, r Request, local LocalStore) *Push {
	p := &Push{Request: r, local: local, now: now, began: now, states: map[string]State{},
		silentSince: map[string]time.Duration{}}
	p.read()
	return p
}

// Ready returns what to do now, in order, and forgets it.
func (p *Push) Ready() []Action {
	out := p.out
	p.out = nil
	return out
}

// Deadline is the next instant at which Step(now, Tick{}) is wanted.
func (p *Push) Deadline() (time.Duration, bool) {
	return p.due, slices.Contains([]step{asking, resting, queueing, blocked, cutOff}, p.step)
}

// Base is the generation that was active when the push last looked.
func (p *Push) Base() cluster.Pointer {
	ptr, err := cluster.DecodePointer(p.base.Value)
	if err != nil {
		return cluster.Pointer{}
	}
	return ptr
}

// Step takes one input. What comes too late, or twice, has no effect.
func (p *Push) Step(now time.Duration, ev Event) {
	p.now = max(p.now, now)
	switch ev := ev.(type) {
	case BaseRead:
		switch p.step {
		case reading:
			p.baseRead(ev)
		case rereading:
			p.reread(ev)
		}
	case Compared:
		if p.step == comparing {
			p.compared(ev)
		}
	case Answered:
		p.answered(ev)
	case Judged:
		if p.step == judging {
			p.judged(ev)
		}
	case Committed:
		switch p.step {
		case committing:
			p.committed(ev)
		case turning:
			p.turned(ev)
		}
	case Seen:
		switch p.step {
		case sighting:
			if ev.Err != nil {
				p.sightLater(ev.Err)
				return
			}
			p.plan(ev.Directors)
			p.commit()
		case looking:
			p.seen(ev)
		}
	case Tick:
		switch late := p.now >= p.due; {
		case late && p.step == asking:
			p.judge()
		case late && p.step == resting:
			p.look()
		case late && p.step == queueing:
			p.read()
		case late && p.step == cutOff:
			p.readAgain()
		case late && p.step == blocked:
			p.step = sighting
			p.emit(Look{})
		}
	}
}

func (p *Push) emit(a Action) { p.out = append(p.out, a) }

func (p *Push) finish(e End) {
	if p.staged != "" && e.Outcome <= Raced {
		p.emit(Withdraw{Hash: p.staged, Members: p.agreed})
	}
	p.step = ended
	p.emit(e)
}

func (p *Push) read() {
	p.step = reading
	p.emit(Read{})
}

func (p *Push) baseRead(ev BaseRead) {
	if ev.Err != nil && p.unsure == nil {
		p.finish(End{Outcome: NoQuorum, Err: ev.Err})
		return
	}
	if ev.Err == nil {
		p.base = ev.Active
		all := generations(p.local)
		newest, intact := all.Newest(p.base)
		p.wrote(ev.Active)
		if p.lost = !intact; p.lost {
			p.base.Value = nil
			if newest.Number > 0 {
				p.base.Value = newest.Encode()
			}
		}
		if own, ok := all.FindPush(p.Base(), p.Generation.ID); ok {
			p.accepted(own, Earlier)
			return
		}
	}
	if p.unsure != nil {
		p.finish(End{Outcome: Unsure, Err: p.unsure})
		return
	}
	if p.mustQueue() {
		p.step, p.due = queueing, p.now+lookEvery
		return
	}
	p.step = comparing
	p.emit(Compare{Active: p.Base(), Lost: p.lost})
}

// generations are those in this member's copy.
func generations(r LocalStore) cluster.Generations {
	all, _ := r.LocalRange(cluster.PrefixGenerations)
	return all
}

// generation reads one of them.
func generation(r LocalStore, n int64) (cluster.Generation, bool) {
	g, err := generations(r).Read(n)
	return g, err == nil
}

// find reads a key, and not a longer one that begins like it.
func find(r LocalStore, key string) (cluster.KV, bool) {
	list, _ := r.LocalRange(key)
	if len(list) > 0 && list[0].Key == key { // they are sorted
		return list[0], true
	}
	return cluster.KV{}, false
}

func (p *Push) compared(ev Compared) {
	switch {
	case ev.Err != nil:
		p.finish(End{Outcome: Refused, Err: ev.Err})
	case ev.Unchanged && p.asked:
		g, _ := generation(p.local, p.Base().Number)
		p.accepted(g, Other)
	case ev.Unchanged:
		p.finish(End{Outcome: Unchanged})
	case p.asked:
		p.commit()
	default:
		p.ask()
	}
}

func (p *Push) ask() {
	p.step, p.due = asking, p.now+AskBudget
	p.open = map[string]bool{}
	for _, m := range p.Members {
		p.open[m] = true
	}
	a := Ask{Members: p.Members}
	if !p.DryRun {
		a.Number, p.staged = p.Base().Number+1, p.Generation.ComputeHash()
	}
	p.emit(a)
}

func (p *Push) answered(ev Answered) {
	if p.step != asking || !p.open[ev.Member] {
		return
	}
	delete(p.open, ev.Member)
	if ev.Err == nil {
		p.agreed = append(p.agreed, ev.Member)
	}
	if len(p.open) == 0 {
		p.judge()
	}
}

func (p *Push) judge() {
	p.step, p.asked = judging, true
	slices.Sort(p.agreed)
	p.emit(Judge{Agreed: p.agreed})
}

func (p *Push) judged(ev Judged) {
	switch {
	case ev.Err != nil:
		p.finish(End{Outcome: Refused, Err: ev.Err})
	case p.DryRun:
		p.finish(End{Outcome: Checked})
	default:
		p.Generation.Members = ev.Members
		p.settle, p.soak, p.together = ev.Settle, ev.Soak, ev.Together
		if !p.mayTry() {
			p.commit()
			return
		}
		p.step = sighting
		p.emit(Look{})
	}
}

func (p *Push) commit() {
	if err := p.Generation.Prepare(p.base); err != nil {
		p.finish(End{Outcome: Invalid, Err: err})
		return
	}
	var terms *cluster.Trial
	if p.mayTry() {
		terms = p.terms(p.Base())
	}
	txn, err := p.txn(terms)
	if err != nil {
		p.finish(End{Outcome: TooLarge, Err: err})
		return
	}
	if kv, ok := find(p.local, cluster.GenerationKey(p.Generation.Number)); ok {
		txn = cluster.Replace(txn, kv) // above the active one there is nothing that anybody runs
	}
	if err := txn.Check(); err != nil {
		p.finish(End{Outcome: TooLarge, Err: err})
		return
	}
	p.step = committing
	p.send(txn)
}

func (p *Push) txn(terms *cluster.Trial) (cluster.Txn, error) {
	if !p.Packed {
		return cluster.TrialTxn(p.base, p.Generation, terms), nil
	}
	return packedTxn(p.local, p.Cache, p.base, p.Generation, terms)
}

func packedTxn(r LocalStore, c cluster.Cache, active cluster.KV, g cluster.Generation,
	terms *cluster.Trial) (cluster.Txn, error) {
	keep, _ := find(r, cluster.KeyKeep)
	return generations(r).With(c).Push(active, g, terms, keep)
}

func (p *Push) committed(ev Committed) {
	switch {
	case errors.Is(ev.Err, cluster.ErrFull):
		p.finish(End{Outcome: TooLarge, Err: ev.Err})
	case ev.Err != nil:
		p.unsure = ev.Err
		p.read()
	case ev.Succeeded:
		p.wrote(cluster.KV{Value: p.sent, ModRev: ev.Rev})
		p.heard = p.now
		p.accepted(p.Generation, Now)
	default: // somebody was faster, or an earlier attempt of this very push was
		if p.races++; p.races == MaxRaces {
			p.finish(End{Outcome: Raced})
			return
		}
		p.read()
	}
}

func (p *Push) accepted(g cluster.Generation, how How) {
	p.Generation, p.others = g, how == Other
	p.emit(Accepted{Generation: g, How: how})
	back, _ := generation(p.local, g.Number+1)
	switch {
	case how == Earlier && back.ID == returnID(g.Number):
		p.back, p.worse = back, []string{back.Message}
		p.follow()
	case how == Earlier && p.judges():
		p.turn() // whoever began it has died
	default:
		p.follow()
	}
}

// follow waits until the directors run what is active now.
func (p *Push) follow() {
	p.last, p.pause = p.now+p.Wait, 0
	p.running, p.told, p.bad = false, false, nil
	p.look()
}

func (p *Push) look() {
	p.step = looking
	n := p.Generation.Number
	if p.back.Number > 0 {
		n = p.back.Number
	}
	p.emit(Look{Number: n})
}

// seen ends the push when every director that answered runs the generation or says why not.
func (p *Push) seen(ev Seen) {
	var late, failed []Progress
	answers := 0
	for _, d := range ev.Directors {
		if !p.expects(d) {
			continue
		}
		if d.State != Silent {
			answers++
		}
		p.report(d)
		switch d.State {
		case Refusing:
			failed = append(failed, d)
		case Waiting, Silent:
			late = append(late, d)
		}
	}
	over := p.now >= p.last
	switch {
	case p.back.Number > 0:
		if len(late) > 0 && !over {
			p.rest()
			return
		}
		p.finish(End{Outcome: Returned, Worse: p.worse, Late: late, Failed: failed})
	case p.judges():
		p.try(ev, failed, late)
	case len(failed) > 0 && (len(late) == 0 || over):
		p.finish(End{Outcome: Failed, Failed: failed})
	case len(late) > 0 && over:
		p.finish(End{Outcome: TimedOut, Late: late})
	case len(late) > 0:
		p.rest()
	case len(ev.Missed) > 0 && (ev.Alive || over):
		p.finish(End{Outcome: Missed, Missed: ev.Missed})
	case len(ev.Missed) == 0 && answers > 0:
		p.finish(End{Outcome: Active})
	case over:
		p.finish(End{Outcome: TimedOut})
	default:
		p.rest()
	}
}

// report emits a change of a director's state. Silence is reported only once it has lasted, or when
// time is up: during a leader election, every director is out of touch with the store for a moment.
func (p *Push) report(d Progress) {
	if d.State != Silent {
		delete(p.silentSince, d.Member)
	} else {
		since, known := p.silentSince[d.Member]
		if !known {
			since, p.silentSince[d.Member] = p.now, p.now
		}
		if p.now-since < silence && p.now < p.last {
			return
		}
	}
	if d.State != p.states[d.Member] && d.State != Waiting {
		p.emit(Moved{d})
	}
	p.states[d.Member] = d.State
}

// Directors are asked how far they are after the first of these pauses, and then less and less
// often, down to the other.
const (
	lookSoon  = 10 * time.Millisecond
	lookEvery = 200 * time.Millisecond
)

func (p *Push) rest() {
	p.pause = min(max(lookSoon, 2*p.pause), lookEvery)
	if p.Trial == nil { // nothing is watched, so the pause is pure delay: keep it to a fraction of the wait
		p.pause = min(max(lookSoon, (p.now+p.Wait-p.last)/6), p.pause)
	}
	p.step, p.due = resting, p.now+p.pause
	if p.last > p.now {
		p.due = min(p.due, p.last)
	}
}
