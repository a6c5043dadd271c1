package node

import (
	"net/netip"
	"slices"
	"time"
)

// Lookout notices soon that the host of an owner no longer answers for its virtual addresses: it has
// lost its power or its cable, or nobody there keeps them alive (Fence). It asks for one after the
// other by ARP, all the time, at the owner's own Ethernet address, so that nobody else is troubled.
// As long as there is an answer for one nothing else matters, least of all how busy the owner's
// daemon is: it lives, and tells itself what it gives up.
//
// It is a machine beside the Elector, which tells it whom to watch and hears OwnerSilent. It has
// one caller; before a Tick that one hands in all answers that have arrived.
type Lookout struct {
	now        time.Duration
	clock      time.Duration
	watched    []*watch
	former     []*watch // of whom something is remembered
	bystanders []*Bystander
	out        []Action
}

// WatchOwners names all owners to watch from now on. It is an action of the Elector.
type WatchOwners struct {
	List       []WatchedOwner
	Bystanders []Bystander
	Clock      time.Duration // what the wall clock shows at instant 0, see ask
}

// Bystander is another host of a segment. While an owner is silent its answers show that the network
// does not stand still.
type Bystander struct {
	Interface string
	Addr      netip.Addr
	answers   bool // it has
}

// WatchedOwner is an address on a segment, and who answers for it.
type WatchedOwner struct {
	Interface string
	Addr      netip.Addr
	MAC       [6]byte
	// Host is an address of the same host, which answers for it whatever its daemon does.
	Host netip.Addr
	From netip.Addr // this host's own address there
	// Patience is how long others are to be without the address at most: see FenceLife.
	Patience time.Duration
}

// AskOwner asks the host with an Ethernet address for one of its addresses, or all hosts, if there is
// none. Answered follows if there is an answer.
type AskOwner struct {
	Answered
	From netip.Addr // IPv6 answers go to an address
}

// Answered is the answer.
type Answered struct {
	Interface string
	Addr      netip.Addr
	MAC       [6]byte
}

// OwnerSilent says that an owner answers no more, for so long; 0: it does so again.
type OwnerSilent struct {
	WatchedOwner
	For time.Duration
}

func (WatchOwners) action() {}
func (WatchOwners) event()  {}
func (AskOwner) action()    {}
func (Answered) event()     {}
func (OwnerSilent) action() {}
func (OwnerSilent) event()  {}

// watch is a host that is owner.
type watch struct {
	WatchedOwner // of the first address
	list, was    []watchedAddr
	turn         int           // whose it is in the list
	answers      int           // since it is watched, up to lookoutTrust
	answered     time.Duration // the last one
	asked        int           // since then
	host         int           // answers for Host since then
	there        bool          // it does answer for that
	others       int           // answers of bystanders since then
	other        time.Duration // the last one
	next         time.Duration // question
	told         bool          // that it is silent
	stall        time.Duration // the longest silence that ended by itself
	stalled      time.Duration // its end
}

// watchedAddr is one that the host has.
type watchedAddr struct {
	WatchedOwner
	known bool // it has answered for it
}

const (
	// lookoutTrust is how often somebody must have answered before silence says anything: there may
	// be a reason why he does not answer at all.
	lookoutTrust = 10
	// lookoutQuestions in a row without an answer are silence. With a fifth of all frames lost each
	// way that happens by chance once in months.
	lookoutQuestions = 16
	// lookoutShare of the addresses are asked for with each question: for all of them four times until
	// there is silence.
	lookoutShare = 4
	// lookoutHost answers for the host's own address meanwhile show that frames do arrive there.
	lookoutHost = 6
	// lookoutOthers answers of bystanders meanwhile, the last one of this moment, show that the network
	// works; they are asked with each lookoutEach-th question.
	lookoutOthers = 3
	lookoutEach   = 4
	// lookoutMemory is how long a silence counts that ended by itself.
	lookoutMemory = 10 * time.Minute
	lookoutFormer = 64
)

// Step takes one input: WatchOwners, Answered or Tick.
func (l *Lookout) Step(now time.Duration, ev Event) {
	l.now = max(l.now, now)
	switch ev := ev.(type) {
	case WatchOwners:
		l.clock = ev.Clock
		l.watch(ev.List)
		l.meet(ev.Bystanders)
	case Answered:
		for _, o := range l.bystanders {
			if o.Interface == ev.Interface && o.Addr == ev.Addr {
				o.answers = true
				l.works(ev.Interface)
				break
			}
		}
		for _, w := range l.watched {
			if told := w.told; w.has(ev) && w.hear(l.now, ev.Addr) && told {
				l.tell(w, 0)
			}
		}
	case Tick:
		for _, w := range l.watched {
			if w.next <= l.now {
				l.ask(w)
			}
		}
	}
}

func (l *Lookout) watch(list []WatchedOwner) {
	old := l.watched
	l.watched = nil
	for _, o := range list {
		same := func(w *watch) bool { return w.sameHost(o) && w.Patience == o.Patience }
		at := slices.IndexFunc(l.watched, same)
		if at < 0 {
			l.watched = append(l.watched, l.begin(o, &old, same))
			at = len(l.watched) - 1
		}
		w := l.watched[at]
		w.list = append(w.list, watchedAddr{o, slices.ContainsFunc(w.was, func(a watchedAddr) bool {
			return a.known && a.WatchedOwner == o
		})})
	}
	for _, w := range l.watched {
		if !slices.ContainsFunc(w.list, func(a watchedAddr) bool { return a.known }) {
			w.answers = 0
		}
		w.WatchedOwner, w.was, w.turn = w.list[0].WatchedOwner, nil, 0
	}
	l.former = append(l.former, old...)
	l.former = l.former[max(0, len(l.former)-lookoutFormer):]
}

// begin returns what is known of a host, without its addresses.
func (l *Lookout) begin(o WatchedOwner, old *[]*watch, same func(*watch) bool) *watch {
	if at := slices.IndexFunc(*old, same); at >= 0 {
		w := (*old)[at]
		*old = slices.Delete(*old, at, at+1)
		w.was, w.list = w.list, nil
		return w
	}
	if at := slices.IndexFunc(l.former, same); at >= 0 { // it is owner again
		w := l.former[at]
		w.answers, w.asked, w.next, w.list = 0, 0, l.now, nil
		l.former = slices.Delete(l.former, at, at+1)
		return w
	}
	return &watch{WatchedOwner: o, next: l.now}
}

// has says whether an answer is from the host.
func (w *watch) has(a Answered) bool {
	return w.Interface == a.Interface && slices.ContainsFunc(w.list, func(o watchedAddr) bool {
		return o.MAC == a.MAC
	})
}

// tell says of all addresses that they are silent, or answered for again. Those that never were are
// nobody's news.
func (l *Lookout) tell(w *watch, since time.Duration) {
	for _, a := range w.list {
		if a.known {
			l.out = append(l.out, OwnerSilent{a.WatchedOwner, since})
		}
	}
}

// meet takes who else is there, and keeps what is known of them.
func (l *Lookout) meet(list []Bystander) {
	old := l.bystanders
	l.bystanders = nil
	for _, o := range list {
		for _, was := range old {
			o.answers = o.answers || was.Interface == o.Interface && was.Addr == o.Addr && was.answers
		}
		l.bystanders = append(l.bystanders, &o)
	}
}

// works notes that frames get through on a segment.
func (l *Lookout) works(dev string) {
	for _, w := range l.watched {
		if w.Interface == dev && w.asked > 0 {
			w.others, w.other = w.others+1, l.now
		}
	}
}

// still says whether the whole network may stand still: nobody else answers either. It is unknown
// where nobody else ever has.
func (l *Lookout) still(w *watch) (yes, unknown bool) {
	unknown = !slices.ContainsFunc(l.bystanders, func(o *Bystander) bool {
		return o.Interface == w.Interface && o.answers
	})
	return w.others < lookoutOthers || l.now-w.other > w.Patience/5, unknown
}

// hear takes an answer, and says whether it is one for the address.
func (w *watch) hear(now time.Duration, addr netip.Addr) bool {
	if addr == w.Host {
		w.there = true
		w.host += min(w.asked, 1)
	}
	at := slices.IndexFunc(w.list, func(a watchedAddr) bool { return a.Addr == addr })
	if at < 0 || w.asked == 0 {
		return false
	}
	w.list[at].known = true
	silent, was := now-w.answered, w.stallOf(now)
	missed := w.told || w.answers == lookoutTrust && w.asked > 2
	// One that was silent for longer was down: plain VRRP would have moved its addresses.
	if missed && w.host == 0 && silent >= was/2 && silent < 10*w.Patience {
		w.stall, w.stalled = max(silent, was), now
	}
	w.answers = min(w.answers+1, lookoutTrust)
	w.answered, w.asked, w.host, w.others, w.told = now, 0, 0, 0, false
	return true
}

func (w *watch) stallOf(now time.Duration) time.Duration {
	if now-w.stalled > lookoutMemory {
		return 0
	}
	return w.stall
}

// silent says whether nobody answers for the address any more. If its host answers for another one
// that is certain. Else the host is dead, or stands still for a moment: then it takes longer, and
// twice as long as the last time that it was nothing. If the network stands still nobody is silent.
func (l *Lookout) silent(w *watch) bool {
	if w.asked < lookoutQuestions || w.host >= lookoutHost {
		return w.asked >= lookoutQuestions
	}
	least := w.Patience * 6 / 10
	if !w.there { // it may be the daemon, whose addresses have lived on for a while
		least = w.Patience / 3
	}
	switch still, unknown := l.still(w); {
	case unknown:
		least = alonePatience * w.Patience
	case still:
		return false
	}
	return l.now-w.answered >= max(least, 2*w.stallOf(l.now))
}

// alonePatience is how much longer it takes where nobody can say whether the network works.
const alonePatience = 3

// ask asks once more, or says that there is silence: the last question had its time, too.
func (l *Lookout) ask(w *watch) {
	if w.answers == lookoutTrust && !w.told && l.silent(w) {
		w.told = true
		l.tell(w, l.now-w.answered)
	}
	w.asked++
	share := 1
	if w.asked > 1 {
		share += (len(w.list) - 1) / lookoutShare
	}
	for range share {
		a := w.list[w.turn%len(w.list)]
		w.turn++
		l.out = append(l.out, AskOwner{Answered{a.Interface, a.Addr, a.MAC}, a.From})
	}
	quiet := w.answers == lookoutTrust && w.asked == 1
	if !quiet && !w.told && w.Host.IsValid() { // second, so that its answer is, too
		l.out = append(l.out, AskOwner{Answered{w.Interface, w.Host, w.MAC}, w.From})
	}
	if w.answers < lookoutTrust && w.asked == 1 || !quiet && !w.told && w.asked%lookoutEach == 0 {
		for _, o := range l.bystanders {
			if o.Interface == w.Interface {
				l.out = append(l.out, AskOwner{Answered{Interface: o.Interface, Addr: o.Addr}, w.From})
			}
		}
	}
	switch {
	case quiet:
		// All backups ask at the same instants if their clocks are right: they notice at the same
		// time, and the skew time puts the best one first.
		every := w.Patience / 8
		w.next = l.now + every - (l.now+l.clock)%every
	case w.answers < lookoutTrust || w.told && l.now-w.answered > 2*w.Patience ||
		l.now-max(w.answered, w.other) > 10*w.Patience: // there is no hurry
		w.next = l.now + w.Patience
	case w.told: // others are about to take over
		w.next = l.now + w.Patience/30
	default:
		w.next = l.now + w.Patience/100
	}
}

// Ready returns what to do now.
func (l *Lookout) Ready() []Action {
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
