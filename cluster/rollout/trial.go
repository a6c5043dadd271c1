package rollout

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"quorate/cluster"
)

// Terms are those on which a generation is tried. The directors get it in waves, owners of virtual
// addresses last, and it stays if nothing gets worse by it.
type Terms struct {
	By     string        // the member that decides
	Canary string        // who runs it alone at first; empty: nobody
	Least  time.Duration // how long all are watched at the end, and the canary
	Most   time.Duration // how long each wave's changed checks may take to answer
	// Confirm is how long an operator has to say that it may stay; 0: nobody is asked.
	Confirm time.Duration
}

// Times of a trial.
const (
	patience = 2 * time.Second // with what got worse: addresses move, statuses are of different moments
	silence  = 5 * time.Second // with a director that has just got the generation

	// reconnect is how long a BGP session that the push has reset may take to return.
	reconnect = 15 * time.Second
	// unheard is how long a trial goes on after its push was heard last, which says every renewEvery
	// that it lives. Between the two is time for a slow look at all directors and a slow commit.
	unheard    = 20 * time.Second
	renewEvery = 5 * time.Second

	worthTelling = 300 * time.Millisecond
)

// trial is the part of a Push that follows its commit, if there are Terms.
type trial struct {
	active cluster.KV     // KeyActive as it was read or written last
	on     cluster.Active // the same, decoded
	sent   []byte         // what was to be written there
	heard  time.Duration  // when that was done last
	renews bool           // it is only to say that the push lives
	others bool           // somebody else has pushed the same, and decides
	queued bool
	// blockedFrom is since when the push has waited, see sightLater; 0: it need not.
	blockedFrom time.Duration
	together    bool
	settle      time.Duration
	soak        time.Duration
	away        []string   // who has agreed, and could not get it when it was committed
	waves       [][]string // who runs it, before all do
	wave        int        // len(waves): all run it; beyond: it stays
	running     bool       // the whole wave runs it
	since       time.Duration
	stableAt    time.Duration // a session that has returned must last until then; some routers reset it once
	told        bool
	toldMoving  bool
	bad         map[string]time.Duration // what is worse, and since when
	worse       []string                 // why it does not stay
	back        cluster.Generation       // with the files of before; Number 0: it was not needed
	end         End                      // once it stays
}

// wrote notes what KeyActive is now.
func (p *Push) wrote(active cluster.KV) {
	p.active = active
	p.on, _ = cluster.DecodeActive(active.Value) // a trial that cannot be read is none
}

// send has a transaction executed that changes KeyActive.
func (p *Push) send(txn cluster.Txn) {
	p.sent = txn.Then[len(txn.Then)-1].Value
	p.emit(Commit{Txn: txn})
}

// mayTry says whether the generation can be tried. The first one has nothing to return to, and one
// that is pushed during somebody else's trial ends that.
func (p *Push) mayTry() bool {
	return p.Trial != nil && !p.lost && p.on.Number > 0 && p.on.Trial == nil
}

// mustQueue says whether another push decides first what becomes of the active generation. That
// takes seconds, unless its director has died.
func (p *Push) mustQueue() bool {
	t := p.on.Trial
	if t == nil || t.Confirm || t.Before.Hash == p.Generation.ComputeHash() || p.now >= p.began+p.Wait {
		return false
	}
	if !p.queued {
		p.queued = true
		p.emit(Queue{Behind: p.on.Number})
	}
	return true
}

// plan puts the directors into waves: the canary, those who own nothing, the owners, and last those
// who take over an address from another owner. If every one owns something, the one with the least
// begins. One active-active director precedes the others, so a mistake never costs all routes.
func (p *Push) plan(directors []Progress) {
	p.waves, p.away = nil, nil
	var list []Progress
	takerIsAway := false // it may return at any moment, and must still come last
	for _, d := range directors {
		switch {
		case d.State == Silent && !slices.Contains(p.agreed, d.Member):
		case d.State == Silent:
			p.away, takerIsAway = append(p.away, d.Member), takerIsAway || d.Takes
			p.emit(Moved{d})
		default:
			list = append(list, d)
		}
	}
	if p.together {
		return
	}
	slices.SortFunc(list, func(a, b Progress) int {
		return cmp.Or(cmp.Compare(a.Owns, b.Owns), cmp.Compare(a.Member, b.Member))
	})
	var wave []string
	add := func(belongs func(Progress) bool) {
		n := len(wave)
		for _, d := range list {
			if belongs(d) && !slices.Contains(wave, d.Member) {
				wave = append(wave, d.Member)
			}
		}
		if len(wave) > n && (len(wave) < len(list) || takerIsAway) {
			p.waves = append(p.waves, slices.Clone(wave))
		}
	}
	add(func(d Progress) bool { return d.Member == p.Trial.Canary })
	add(func(d Progress) bool { return !d.Takes && (d.Owns == 0 && !d.Active || len(wave) == 0) })
	add(func(d Progress) bool {
		return !d.Takes && d.Active &&
			!slices.ContainsFunc(list, func(o Progress) bool { return o.Active && slices.Contains(wave, o.Member) })
	})
	add(func(d Progress) bool { return !d.Takes })
}

// sightLater looks again for a while: a director that has an address which another one is to get may
// just have lost its leader.
func (p *Push) sightLater(err error) {
	if p.blockedFrom == 0 {
		p.blockedFrom = p.now
	}
	if p.now-p.blockedFrom >= 2*silence {
		p.finish(End{Outcome: Refused, Err: err})
		return
	}
	p.step, p.due = blocked, p.now+lookEvery
}

// only is who runs the generation already; nil: all do.
func (p *Push) only() []string {
	if p.wave < len(p.waves) {
		return p.waves[p.wave]
	}
	return nil
}

// expects says whether it matters now how far a director is.
func (p *Push) expects(d Progress) bool {
	switch {
	case d.State != Running && slices.Contains(p.away, d.Member),
		d.Unsaved && !slices.Contains(p.agreed, d.Member),
		d.State == Silent && (p.back.Number > 0 || !slices.Contains(p.agreed, d.Member)):
		return false
	}
	return p.back.Number > 0 || p.only() == nil || slices.Contains(p.only(), d.Member)
}

// terms is the trial as the store gets it, nil if it is over.
func (p *Push) terms(before cluster.Pointer) *cluster.Trial {
	t := &cluster.Trial{Before: before, Only: p.only(), Seconds: seconds(unheard)}
	if p.wave > len(p.waves) {
		if p.Trial.Confirm == 0 || p.end.Outcome != Active {
			return nil
		}
		t.Seconds, t.Confirm = seconds(p.Trial.Confirm), true
	}
	return t
}

func seconds(d time.Duration) int64 {
	return int64(min(d+time.Second-1, cluster.MaxTrial) / time.Second)
}

// judges says whether this push decides what becomes of the active generation.
func (p *Push) judges() bool {
	return p.Trial != nil && !p.others && p.on.Pointer == p.Generation.Pointer() &&
		p.on.Trial != nil && !p.on.Trial.Confirm
}

// try decides how the trial goes on: failed and late are those of the wave.
func (p *Push) try(ev Seen, failed, late []Progress) {
	all := p.wave == len(p.waves)
	bad := map[string]time.Duration{}
	stands := func(text string, patience time.Duration) bool {
		since, known := p.bad[text]
		if !known {
			since = p.now
		}
		bad[text] = since
		return p.now-since >= patience
	}
	note := func(text string, patience time.Duration) {
		if stands(text, patience) {
			p.worse = append(p.worse, text)
		}
	}
	for _, d := range failed {
		note(d.Member+": "+d.Detail, 0)
	}
	for _, d := range late {
		text := d.Member + " no longer answers"
		switch {
		case d.State == Silent && !all:
			note(text, silence)
		case d.State == Silent:
			// The others run it. To go back would not reach this one either.
			if stands(text, silence) {
				p.away = append(p.away, d.Member)
			}
		case stands(d.Member, p.Wait): // who has just come back has as much time as the others had
			p.worse = append(p.worse, fmt.Sprintf("%s: %s (waited %v)", d.Member, d.Detail, p.Wait))
		}
	}
	for _, text := range ev.Worse {
		note(text, patience)
	}
	for _, addr := range ev.Unowned {
		note(addr+" has no owner", max(patience, p.settle))
	}
	for _, text := range slices.Sorted(maps.Keys(ev.Unrouted)) {
		if stands(text, max(reconnect, p.settle)) {
			p.worse = append(p.worse, strings.TrimSuffix(text+": "+ev.Unrouted[text], ": "))
		}
	}
	p.bad = bad
	switch {
	case len(p.worse) > 0:
		p.turn()
	case len(late) > 0 || p.watches(ev, all),
		all && len(ev.Missed) > 0 && !ev.Alive && p.now < p.last:
		if p.renews = p.now-p.heard >= renewEvery; p.renews {
			p.turn()
		} else {
			p.rest()
		}
	default:
		p.end = End{Outcome: Active}
		if all && len(ev.Missed) > 0 {
			p.end = End{Outcome: Missed, Missed: ev.Missed}
		}
		p.wave++
		p.turn()
	}
}

// watches says whether the wave, which runs the generation, is to be watched for longer.
func (p *Push) watches(ev Seen, all bool) bool {
	if !p.running {
		p.running, p.since = true, p.now
	}
	least := time.Duration(0)
	if all {
		least = max(p.Trial.Least, p.settle)
	} else {
		ev.Moving = nil // directors of two generations compare their priorities
		if p.wave == 0 && p.Trial.Canary != "" {
			least = p.Trial.Least
		}
	}
	least = max(least, p.soak)
	ran := p.now - p.since
	if len(ev.Unrouted) > 0 {
		p.stableAt = p.now + p.soak
	}
	settled := ev.Pending == 0 && len(ev.Moving) == 0 && p.now >= p.stableAt
	if len(p.bad) == 0 && ran >= least && (settled || ran >= p.Trial.Most) {
		return false
	}
	switch {
	case ran < worthTelling:
	case ran >= least && len(ev.Moving) > 0 && !p.toldMoving:
		p.told, p.toldMoving = true, true
		p.emit(Watch{Moving: ev.Moving, Most: p.Trial.Most})
	case !p.told:
		p.told = true
		most := least
		if len(p.bad) > 0 {
			most = max(least, patience)
		}
		if len(ev.Unowned) > 0 {
			most = max(most, p.settle)
		}
		if ev.Pending > 0 {
			most = max(least, p.Trial.Most)
		}
		if len(ev.Unrouted) > 0 {
			most = max(most, reconnect)
		}
		p.emit(Watch{Members: p.only(), Pending: ev.Pending, Routes: len(ev.Unrouted) > 0, Most: most})
	}
	return true
}

// turn writes what was decided: more members run the generation, it stays, or the cluster returns.
func (p *Push) turn() {
	p.step = turning
	if len(p.worse) == 0 {
		p.includeAdmitted()
		p.send(cluster.TurnTxn(p.active, p.on.Pointer, p.terms(p.on.Trial.Before)))
		return
	}
	var err error
	at := p.Generation.Time.Add(p.now - p.began)
	if p.back, err = goBack(p.local, p.on, p.Trial.By, p.worse, at); err != nil {
		p.finish(End{Outcome: Abandoned, Err: err})
		return
	}
	p.send(returnTxn(p.local, p.active, p.back))
}

// includeAdmitted extends the current wave to every member that the stored trial already admits.
// Another attempt of the same push may have planned different waves, and a director never returns
// to an older generation, so a trial may only grow.
func (p *Push) includeAdmitted() {
	admitted := p.on.Trial.Only
	if len(admitted) == 0 { // all members
		p.wave = max(p.wave, len(p.waves))
	}
	if p.wave >= len(p.waves) {
		return
	}
	for _, member := range admitted {
		if !slices.Contains(p.waves[p.wave], member) {
			p.waves[p.wave] = append(p.waves[p.wave], member)
		}
	}
}

func (p *Push) turned(ev Committed) {
	if ev.Err != nil || !ev.Succeeded {
		p.unsure = ev.Err
		p.readAgain()
		return
	}
	p.wrote(cluster.KV{Value: p.sent, ModRev: ev.Rev})
	p.heard = p.now
	p.proceed()
}

func (p *Push) readAgain() {
	p.step = rereading
	p.emit(Read{})
}

// proceed follows what KeyActive says now.
func (p *Push) proceed() {
	renewed := p.renews
	p.renews = false
	switch {
	case p.back.Number > 0:
		p.emit(GoingBack{Generation: p.back, Worse: p.worse})
		clear(p.states)
		p.follow()
	case renewed:
		p.rest()
	case p.wave > len(p.waves):
		p.finish(p.end)
	default:
		p.follow()
	}
}

// reread finds out who has changed KeyActive during the trial: this push, whose answer was lost, or
// somebody else. A store that does not answer may come back before the others end the trial.
func (p *Push) reread(ev BaseRead) {
	switch {
	case ev.Err != nil && p.now < p.heard+unheard:
		p.step, p.due = cutOff, p.now+lookEvery
		return
	case ev.Err != nil:
		p.finish(End{Outcome: Abandoned, Err: cmp.Or(p.unsure, ev.Err)})
		return
	}
	tried, before := p.on.Pointer, p.on.Trial.Before
	p.wrote(ev.Active)
	next, _ := generation(p.local, tried.Number+1)
	switch {
	case bytes.Equal(ev.Active.Value, p.sent):
		p.proceed()
	case p.on.Pointer == tried && p.on.Trial != nil:
		if p.races++; p.races >= MaxRaces {
			p.finish(End{Outcome: Abandoned, Err: p.unsure})
			return
		}
		p.turn()
	case next.Hash == before.Hash: // an operator was faster, or the leader
		p.back, p.worse = next, []string{next.Author + ": " + next.Message}
		p.proceed()
	default: // somebody has confirmed it, or pushed another one
		p.finish(End{Outcome: Active})
	}
}
