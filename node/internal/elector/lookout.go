package elector

import (
	"net/netip"
	"slices"
	"time"

	"quorate/node/internal/event"
)

// Lookout detects that an owner's host has gone silent: it has lost power or its link. It pings the
// address that the owner sends adverts from. The kernel answers, so a busy or hung daemon is not
// silent. The Lookout sends no ARP or neighbour discovery, which switches rate-limit and may answer
// themselves.
//
// It is a machine beside the Elector, which sends WatchOwners and receives OwnerSilent. Before a
// Tick, the driver hands in all replies that have arrived.
type Lookout struct {
	now        time.Duration
	clock      time.Duration
	watched    []*watch
	former     []*watch // no longer owners; their pauses are remembered
	bystanders []*bystander
	turn       int           // of the next routine probe of a bystander
	turnAt     time.Duration // not before
	out        []event.Action
}

// bystander is a Bystander with the results of its routine probes.
type bystander struct {
	event.Bystander
	probed  bool // at least once
	answers bool // it has answered one of the last routine probes
	missed  int  // routine probes since its last reply
}

// watch is the state of one owner's host.
type watch struct {
	event.WatchedOwner
	answers  int           // since it is watched, up to lookoutTrust
	answered time.Duration // the last reply
	asked    int           // probes since then
	others   int           // replies of bystanders since then
	other    time.Duration // the last of those
	next     time.Duration // probe
	silent   bool          // reported as silent
	pause    time.Duration // the longest silence that ended by itself
	pausedAt time.Duration // when it ended
}

const (
	// lookoutTrust is how many replies are needed before silence counts: a firewall may drop pings.
	lookoutTrust = 10
	// lookoutProbes unanswered probes in a row are silence. With 20 % loss in each direction, that
	// happens by chance once in months.
	lookoutProbes = 16
	// lookoutOthers replies of bystanders, the last one recent, show that the network works. They are
	// probed with every lookoutEach-th unanswered probe of the owner.
	lookoutOthers = 3
	lookoutEach   = 4
	// bystanderEvery spaces the routine probes of bystanders. A ping to a dead host makes the kernel
	// send three ARP requests, so this keeps ARP at one frame a second.
	bystanderEvery  = 3 * time.Second
	bystanderMisses = 5 // unanswered routine probes after which a bystander counts as gone
	// lookoutMemory is how long a pause that ended by itself lengthens the wait.
	lookoutMemory = 10 * time.Minute
	lookoutFormer = 64
	// alonePatience multiplies the dead interval where no bystander answers.
	alonePatience = 3
)

// Step takes one input: WatchOwners, Answered or Tick.
func (l *Lookout) Step(now time.Duration, ev event.Event) {
	l.now = max(l.now, now)
	switch ev := ev.(type) {
	case event.WatchOwners:
		l.clock = ev.Clock
		l.setOwners(ev.List)
		l.setBystanders(ev.Bystanders)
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

func (l *Lookout) setOwners(list []event.WatchedOwner) {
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
	l.former = l.former[max(0, len(l.former)-lookoutFormer):]
}

func (l *Lookout) setBystanders(list []event.Bystander) {
	old := l.bystanders
	l.bystanders = nil
	for _, b := range list {
		o := bystander{Bystander: b}
		for _, was := range old {
			if was.Interface == o.Interface && was.Addr == o.Addr {
				o = *was
			}
		}
		l.bystanders = append(l.bystanders, &o)
	}
}

func (l *Lookout) reply(ev event.Answered) {
	at := slices.IndexFunc(l.bystanders,
		func(o *bystander) bool { return o.Interface == ev.Interface && o.Addr == ev.Addr })
	if at >= 0 {
		l.bystanders[at].answers, l.bystanders[at].missed = true, 0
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
	missed := w.silent || w.answers == lookoutTrust && w.asked > 2
	// A longer silence was an outage: plain VRRP would have moved the VIPs too.
	if missed && silence >= was/2 && silence < 10*w.Patience {
		w.pause, w.pausedAt = max(silence, was), now
	}
	w.answers = min(w.answers+1, lookoutTrust)
	w.answered, w.asked, w.others, w.silent = now, 0, 0, false
}

func (w *watch) recentPause(now time.Duration) time.Duration {
	if now-w.pausedAt > lookoutMemory {
		return 0
	}
	return w.pause
}

// isSilent decides whether the owner is gone. A host that has paused recently gets twice as long as
// that pause.
func (l *Lookout) isSilent(w *watch) bool {
	if w.answers < lookoutTrust || w.asked < lookoutProbes {
		return false
	}
	least := w.Patience * 9 / 20 // the rest of the dead interval is for the probe period and the skew time
	if w.others < lookoutOthers || l.now-w.other > w.Patience/5 {
		if w.NeedsBystander || slices.ContainsFunc(l.bystanders,
			func(o *bystander) bool { return o.Interface == w.Interface && o.answers }) {
			return false
		}
		least = alonePatience * w.Patience
	}
	return l.now-w.answered >= max(least, 2*w.recentPause(l.now))
}

// probe evaluates the probes so far and sends the next one.
func (l *Lookout) probe(w *watch) {
	if !w.silent && l.isSilent(w) {
		w.silent = true
		l.out = append(l.out, event.OwnerSilent{WatchedOwner: w.WatchedOwner, For: l.now - w.answered})
	}
	w.asked++
	l.ping(w.Interface, w.Host)
	trusted := w.answers == lookoutTrust
	switch {
	case w.asked == 1:
		l.probeNextBystander()
	case trusted && !w.silent && w.asked%lookoutEach == 0:
		for _, o := range l.bystanders {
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
		w.next = l.now + w.Patience/150
	}
}

// probeNextBystander keeps the list of answering bystanders fresh. A new one is probed at once.
func (l *Lookout) probeNextBystander() {
	at := slices.IndexFunc(l.bystanders, func(o *bystander) bool { return !o.probed })
	if at < 0 && len(l.bystanders) > 0 && l.now >= l.turnAt {
		l.turn++
		at = l.turn % len(l.bystanders)
	}
	if at >= 0 {
		o := l.bystanders[at]
		o.answers, o.missed = o.answers && o.missed < bystanderMisses, o.missed+1
		o.probed, l.turnAt = true, l.now+bystanderEvery
		l.ping(o.Interface, o.Addr)
	}
}

func (l *Lookout) ping(dev string, a netip.Addr) {
	l.out = append(l.out, event.AskOwner{Answered: event.Answered{Interface: dev, Addr: a}})
}

// Ready returns what to do now.
func (l *Lookout) Ready() []event.Action {
	out := l.out
	l.out = nil
	return out
}

// Deadline is when the next Tick is wanted.
func (l *Lookout) Deadline() (at time.Duration, ok bool) {
	for _, w := range l.watched {
		if !ok || w.next < at {
			at, ok = w.next, true
		}
	}
	return at, ok
}
