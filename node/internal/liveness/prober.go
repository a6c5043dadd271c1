package liveness

import (
	"net/netip"
	"slices"
	"time"

	"quorate/node/internal/event"
)

// Prober detects that an owner's host has gone silent: it has lost power or its link. It pings the
// address that the owner sends adverts from. The kernel answers, so a busy or hung daemon is not
// silent. The Prober sends no ARP or neighbour discovery, which switches rate-limit and may answer
// themselves.
//
// It is a machine beside the Elector, which sends WatchOwners and receives OwnerSilent. Before a
// Tick, the driver hands in all replies that have arrived.
type Prober struct {
	now        time.Duration
	clock      time.Duration
	watched    []*watch
	former     []*watch // no longer owners; their pauses are remembered
	references []*reference
	turn       int           // of the next routine probe of a reference
	turnAt     time.Duration // not before
	out        []event.Action
}

// reference is a Bystander with the results of its routine probes.
type reference struct {
	event.Bystander
	probed  bool // at least once
	answers bool // it has answered one of the last routine probes
	missed  int  // routine probes since its last reply
}

// watch is the state of one owner's host.
type watch struct {
	event.WatchedOwner
	answers  int           // since it is watched, up to trustReplies
	answered time.Duration // the last reply
	asked    int           // probes since then
	hurried  time.Duration // the second of them, with which rapid probing began
	others   int           // replies of references since then
	other    time.Duration // the last of those
	next     time.Duration // probe
	silent   bool          // reported as silent
	pause    time.Duration // the longest silence that ended by itself
	pausedAt time.Duration // when it ended
}

const (
	// trustReplies is how many replies are needed before silence counts: a firewall may drop pings.
	trustReplies = 10
	// silentProbes unanswered probes in a row are silence. With 20 % loss in each direction, that
	// happens by chance once in months.
	silentProbes = 16
	// referenceReplies replies of reference hosts, the last one recent, show that the network works. They are
	// probed with every referenceEach-th unanswered probe of the owner.
	referenceReplies = 3
	referenceEach    = 4
	// referenceEvery spaces the routine probes of reference hosts. A ping to a dead host makes the kernel
	// send three ARP requests, so this keeps ARP at one frame a second.
	referenceEvery  = 3 * time.Second
	referenceMisses = 5 // unanswered routine probes after which a reference counts as gone
	// pauseMemory is how long a pause that ended by itself lengthens the wait.
	pauseMemory = 10 * time.Minute
	maxFormer   = 64
	// aloneFactor multiplies the dead interval where no reference host answers.
	aloneFactor = 3
)

// Step takes one input: WatchOwners, Answered or Tick.
func (l *Prober) Step(now time.Duration, ev event.Event) {
	l.now = max(l.now, now)
	switch ev := ev.(type) {
	case event.WatchOwners:
		l.clock = ev.Clock
		l.setOwners(ev.List)
		l.setReferences(ev.Bystanders)
	case event.Answered:
		l.reply(ev)
	case event.Tick:
		for _, w := range l.watched {
			if w.next <= l.now {
				l.probe(w)
			}
		}
	}
}

func (l *Prober) setOwners(list []event.WatchedOwner) {
	old := l.watched
	l.watched = nil
	for _, o := range list {
		same := func(w *watch) bool { return w.WatchedOwner == o }
		w := &watch{WatchedOwner: o, next: l.now}
		if at := slices.IndexFunc(old, same); at >= 0 {
			w = old[at]
			old = slices.Delete(old, at, at+1)
		} else if at := slices.IndexFunc(l.former, same); at >= 0 {
			w.pause, w.pausedAt = l.former[at].pause, l.former[at].pausedAt
			l.former = slices.Delete(l.former, at, at+1)
		}
		l.watched = append(l.watched, w)
	}
	l.former = append(l.former, old...)
	l.former = l.former[max(0, len(l.former)-maxFormer):]
}

func (l *Prober) setReferences(list []event.Bystander) {
	old := l.references
	l.references = nil
	for _, b := range list {
		o := reference{Bystander: b}
		for _, was := range old {
			if was.Interface == o.Interface && was.Addr == o.Addr {
				o = *was
			}
		}
		l.references = append(l.references, &o)
	}
}

func (l *Prober) reply(ev event.Answered) {
	at := slices.IndexFunc(l.references,
		func(o *reference) bool { return o.Interface == ev.Interface && o.Addr == ev.Addr })
	if at >= 0 {
		l.references[at].answers, l.references[at].missed = true, 0
	}
	for _, w := range l.watched {
		switch {
		case w.Interface != ev.Interface || w.asked == 0:
		case w.Host == ev.Addr:
			if w.silent {
				l.out = append(l.out, event.OwnerSilent{WatchedOwner: w.WatchedOwner, For: 0})
			}
			w.reply(l.now)
		case at >= 0:
			w.others, w.other = w.others+1, l.now
		}
	}
}

func (w *watch) reply(now time.Duration) {
	silence, was := now-w.answered, w.recentPause(now)
	missed := w.silent || w.answers == trustReplies && w.asked > 2
	// A longer silence was an outage: plain VRRP would have moved the VIPs too.
	if missed && silence >= was/2 && silence < 10*w.Patience {
		w.pause, w.pausedAt = max(silence, was), now
	}
	w.answers = min(w.answers+1, trustReplies)
	w.answered, w.asked, w.others, w.silent = now, 0, 0, false
}

func (w *watch) recentPause(now time.Duration) time.Duration {
	if now-w.pausedAt > pauseMemory {
		return 0
	}
	return w.pause
}

// rapid is the probe period while replies are missing.
func (w *watch) rapid() time.Duration { return w.Patience / 150 }

// isSilent decides whether the owner is gone, and returns how late that decision is. A host that has
// paused recently gets twice as long as that pause.
func (l *Prober) isSilent(w *watch) (late time.Duration, silent bool) {
	if w.answers < trustReplies || w.asked < silentProbes {
		return 0, false
	}
	least := w.Patience * 9 / 20 // the rest of the dead interval is for the probe period and the skew time
	if w.others < referenceReplies || l.now-w.other > w.Patience/5 {
		if w.NeedsBystander || slices.ContainsFunc(l.references,
			func(o *reference) bool { return o.Interface == w.Interface && o.answers }) {
			return 0, false
		}
		least = aloneFactor * w.Patience
	}
	due := w.answered + max(least, 2*w.recentPause(l.now))
	// Each probe is timed from the previous one, so the delays of a busy host add up.
	punctual := max(due+w.rapid(), w.hurried+silentProbes*w.rapid())
	return max(0, l.now-punctual), l.now >= due
}

// probe evaluates the probes so far and sends the next one.
func (l *Prober) probe(w *watch) {
	if late, silent := l.isSilent(w); silent && !w.silent {
		w.silent = true
		l.out = append(l.out, event.OwnerSilent{WatchedOwner: w.WatchedOwner, For: l.now - w.answered, Late: late})
	}
	if w.asked++; w.asked == 2 {
		w.hurried = l.now
	}
	l.out = append(l.out, event.AskOwner{Answered: event.Answered{Interface: w.Interface, Addr: w.Host},
		Confirm: w.asked == 1 && w.answers > 0})
	trusted := w.answers == trustReplies
	switch {
	case w.asked == 1:
		l.probeNextReference()
	case trusted && !w.silent && w.asked%referenceEach == 0:
		for _, o := range l.references {
			if o.Interface == w.Interface && o.answers {
				l.ping(o.Interface, o.Addr)
			}
		}
	}
	switch {
	case trusted && w.asked == 1:
		// With synchronised clocks all backups probe at the same instants and notice together, so the
		// skew time puts the best one first.
		every := w.Patience * 3 / 10
		w.next = l.now + every - (l.now+l.clock)%every
	case !trusted || w.silent && l.now-w.answered > 2*w.Patience || l.now-max(w.answered, w.other) > 10*w.Patience:
		w.next = l.now + w.Patience
	case w.silent: // a takeover is imminent, and a reply cancels it
		w.next = l.now + w.Patience/30
	default:
		w.next = l.now + w.rapid()
	}
}

// probeNextReference keeps the list of answering reference hosts fresh. A new one is probed at once.
func (l *Prober) probeNextReference() {
	at := slices.IndexFunc(l.references, func(o *reference) bool { return !o.probed })
	if at < 0 && len(l.references) > 0 && l.now >= l.turnAt {
		l.turn++
		at = l.turn % len(l.references)
	}
	if at >= 0 {
		o := l.references[at]
		o.answers, o.missed = o.answers && o.missed < referenceMisses, o.missed+1
		o.probed, l.turnAt = true, l.now+referenceEvery
		l.ping(o.Interface, o.Addr)
	}
}

func (l *Prober) ping(dev string, a netip.Addr) {
	l.out = append(l.out, event.AskOwner{Answered: event.Answered{Interface: dev, Addr: a}})
}

// Ready returns what to do now.
func (l *Prober) Ready() []event.Action {
	out := l.out
	l.out = nil
	return out
}

// Deadline is when the next Tick is wanted.
func (l *Prober) Deadline() (at time.Duration, ok bool) {
	for _, w := range l.watched {
		if !ok || w.next < at {
			at, ok = w.next, true
		}
	}
	return at, ok
}
