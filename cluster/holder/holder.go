package holder

import (
	"cmp"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"quorate/cluster"
)

const (
	// Prefix + the name of an instance is the key of who may own its addresses: Owner, JSON.
	Prefix = "/owners/"
	// TTL is how long others wait for the lease of a director that is dead, at least. An election
	// of the store's leader and a start of the cluster worker take less.
	TTL = 5 * time.Second
	// Drift is by how much one clock may be faster than another one.
	Drift = TTL / 10
	// UpgradeTTL is the time to live of the lease that lasts while an upgrade replaces the workers.
	UpgradeTTL = 3 * TTL
	// PrepareTime is how long an upgrade waits for that lease.
	PrepareTime = 2 * time.Second

	renewals = 4 // within TTL
	// ownerRenewals leaves an owner's cluster worker almost 4 s to restart after a crash.
	ownerRenewals = 8

	silence = 3 * time.Second
	skew    = 500 * time.Microsecond // for each step of priority
	retry   = 200 * time.Millisecond
)

// Owner is the value of a key.
type Owner struct {
	Director string `json:"director"`
}

// Holding is what a director may own.
type Holding struct {
	// Names are of instances. Want is the number of the last Want that it answers: whoever has
	// begun to want an instance after that one does not have it yet, it may be on its way to
	// somebody else.
	Names []string      `json:"names,omitempty"`
	Want  uint64        `json:"want,omitempty"`
	Until time.Duration `json:"until,omitempty"` // up to this instant
	// Others have the lease of an instance that wants it here: the director, by the instance.
	Others map[string]string `json:"others,omitempty"`
	// Unsettled means that this director cannot take some of those leases yet, even if they are given up.
	// It must not ask for them.
	Unsettled bool `json:"unsettled,omitempty"`
	// Lost: nobody gives leases, and no other part of the cluster does either: most directors are
	// in touch with this one and say the same. It takes effect at Until, before which other directors
	// may still have leases. It is reported earlier, so that an owner knows it when its own lease ends.
	Lost bool   `json:"lost,omitempty"`
	Why  string `json:"why,omitempty"` // no more leases come, for people
	// Mark asks for a confirmation: the vrrp worker repeats it in Want once it has saved this Holding.
	Mark time.Duration `json:"mark,omitempty"`
	// Limit means that only Until and Mark count: the previous Holding stays, but ends no later than Until.
	Limit bool `json:"limit,omitempty"`
}

// Then returns what the vrrp worker holds after it was told next.
func (was Holding) Then(next Holding) Holding {
	if !next.Limit {
		return next
	}
	was.Until, was.Mark = min(was.Until, next.Until), next.Mark
	return was
}

// Event is an input.
type Event interface{ event() }

type (
	// Want names all instances that are owner, or would be if they had a lease. Of others the
	// addresses are not held any more. It is said again each second. Of a vrrp worker that is
	// silent the next one may go on with what it owned, for as long as that one was told.
	Want struct {
		Number uint64 // grows with each change
		Names  []string
		// Priorities are theirs: of several directors that wait for a lease the best is to get it.
		Priorities []uint8
		// Owned are those of them that this director owns without a lease: there was nobody who
		// gave one, or it has just begun to need one. It gets theirs before anybody else.
		Owned []string
		Mark  time.Duration // of the last Holding
	}
	// Upgrading says that all workers are about to be replaced. The machine moves its keys to a lease of
	// UpgradeTTL, and should end as soon as it is Prepared.
	Upgrading struct{}
	// Begun says that there is another vrrp worker, which knows nothing.
	Begun struct{}
	// Keys are all with Prefix, as the store has them here, after each change.
	Keys struct{ List []cluster.KV }
	// Answered is the outcome of a Grant, KeepAlive or Write.
	Answered struct {
		ID    uint64
		Lease cluster.LeaseID // of a Grant
		Err   error
	}
	// Lost says whether nobody can give leases, see Holding.
	Lost struct{ Is bool }
	// Tick says only that time has passed.
	Tick struct{}
)

func (Want) event()      {}
func (Begun) event()     {}
func (Upgrading) event() {}
func (Keys) event()      {}
func (Answered) event()  {}
func (Lost) event()      {}
func (Tick) event()      {}

// Action is an output, to be carried out at once. For all but Tell an Answered must follow.
type Action interface{ action() }

type (
	// Grant wants a lease.
	Grant struct {
		ID  uint64
		TTL time.Duration
	}
	// KeepAlive renews it.
	KeepAlive struct {
		ID    uint64
		Lease cluster.LeaseID
	}
	// Write changes keys. What it did is seen in the next Keys.
	Write struct {
		ID  uint64
		Txn cluster.Txn
	}
	// Tell has news for the vrrp worker.
	Tell struct{ Holding }
)

func (Grant) action()     {}
func (KeepAlive) action() {}
func (Write) action()     {}
func (Tell) action()      {}

// Holder is the machine of one director. It has one caller.
type Holder struct {
	self   string
	now    time.Duration
	number uint64 // of the last Want
	wanted []string
	owned  []string                 // of them, see Want
	skews  map[string]time.Duration // of them: how long it waits before it takes what is free
	free   map[string]time.Duration // since when one that is wanted may be taken
	leased map[string]bool          // somebody has had the lease of it since steady
	heard  time.Duration            // the last Want; 0: none
	keys   map[string]cluster.KV    // by instance
	owners map[string]string        // the directors that these name
	// dropped are revisions of keys that were to be deleted, which may yet happen.
	dropped map[string]int64

	// young: until then, or until it has renewed all, the vrrp worker knows more than this machine,
	// from the one before it.
	young time.Duration
	// mark is Holding.Mark. The previous machine may have promised a lease of UpgradeTTL, so this one
	// takes no key before the vrrp worker has confirmed a mark, and with it the shorter time.
	mark, confirmed time.Duration
	upgrade         upgrade

	first  bool            // no Keys have come yet
	lease  cluster.LeaseID // 0: none
	until  time.Duration   // it lasts at least
	steady time.Duration   // it has lasted since
	lost   bool
	others time.Duration // may have leases until then, though nobody gives any
	gap    bool          // nobody gave leases, since steady
	why    string
	renew  question
	writes question
	stale  bool // no Keys have come since the last Write
	asks   uint64
	told   Holding
	out    []Action
}

// question is what the store was asked.
type question struct {
	id   uint64 // 0: nothing
	at   time.Duration
	next time.Duration // not before this instant another one
}

// New returns the machine of a director. There may have been another one for it until now.
func New(now time.Duration, self string) *Holder {
	return &Holder{self: self, now: now, first: true, young: now + TTL, mark: max(now, 1),
		keys:   map[string]cluster.KV{},
		owners: map[string]string{}, dropped: map[string]int64{}, skews: map[string]time.Duration{},
		free: map[string]time.Duration{}, leased: map[string]bool{}}
}

// Step takes one input.
func (h *Holder) Step(now time.Duration, ev Event) {
	h.now = max(h.now, now)
	switch ev := ev.(type) {
	case Want:
		h.number, h.wanted, h.owned, h.heard = ev.Number, slices.Clone(ev.Names), slices.Clone(ev.Owned), h.now
		if ev.Mark == h.mark {
			h.confirmed = ev.Mark
		}
		clear(h.skews)
		for k, priority := range ev.Priorities[:min(len(ev.Priorities), len(ev.Names))] {
			h.skews[ev.Names[k]] = time.Duration(256-int(priority)) * skew
		}
	case Begun:
		if h.told = (Holding{Until: -1}); h.heard != 0 { // before the first Want, nothing may be given up
			h.heard = h.now
		}
	case Upgrading:
		h.upgrade.begun, h.renew.next = true, h.now // the renewal helps if the longer lease is refused
	case Keys:
		h.take(ev.List)
	case Answered:
		h.answered(ev)
	case Lost:
		// One that was cut off until now knows nothing of leases that others got a moment ago.
		// An owner without a lease has already waited for them, under the previous machine.
		resumed := h.now < h.young && len(h.owned) > 0
		if ev.Is && !h.lost && !resumed && h.now >= h.until && !slices.ContainsFunc(h.wanted, h.holds) {
			h.others = h.now + TTL
		}
		h.lost, h.gap = ev.Is, h.gap || ev.Is
	}
	if h.gone() && h.confirmed != 0 && h.now >= max(h.told.Until, h.young, h.upgrade.until) {
		h.wanted = nil
	}
}

// gone says whether there is no vrrp worker, or one that stands still.
func (h *Holder) gone() bool { return h.heard != 0 && h.now >= h.heard+silence }

func (h *Holder) take(list []cluster.KV) {
	was := maps.Clone(h.keys)
	clear(h.keys)
	clear(h.owners)
	for _, kv := range list {
		name := strings.TrimPrefix(kv.Key, Prefix)
		var o Owner
		_ = json.Unmarshal(kv.Value, &o)
		h.owners[name] = o.Director
		h.keys[name], h.leased[name] = kv, h.leased[name] || kv.ModRev != was[name].ModRev
		if h.dropped[name] != kv.ModRev {
			delete(h.dropped, name)
		}
		if h.owners[name] == h.self {
			h.moved(kv.Lease)
		}
	}
	h.first, h.stale, h.writes.next = false, false, 0
	maps.DeleteFunc(h.dropped, func(name string, _ int64) bool { _, there := h.keys[name]; return !there })
}

// holds says whether a key is this director's for as long as its lease lasts.
func (h *Holder) holds(name string) bool {
	kv := h.keys[name]
	return h.lease != 0 && kv.Lease == h.lease && h.owners[name] == h.self && h.dropped[name] == 0
}

func (h *Holder) answered(ev Answered) {
	switch ev.ID {
	case h.renew.id:
		asked := h.renew.at
		if h.renew = (question{next: asked + TTL/renewals}); h.holdsAny() {
			h.renew.next = asked + TTL/ownerRenewals
		}
		switch {
		case errors.Is(ev.Err, cluster.ErrLeaseNotFound):
			h.lease, h.until, h.renew.next = 0, 0, h.now
		case ev.Err != nil:
			h.why, h.renew.next = "the store cannot be written: "+ev.Err.Error(), h.now+retry
		default:
			if ev.Lease != 0 {
				h.lease = ev.Lease
			}
			if h.now >= h.until || h.gap {
				h.steady = h.now
				clear(h.leased)
				for name := range h.keys { // after a gap another one may be owner
					h.leased[name] = !h.gap
				}
				h.gap = false
			}
			h.until, h.why = asked+TTL-Drift, ""
		}
	case h.upgrade.grant.id:
		h.upgrade.granted(ev)
	case h.writes.id:
		// Until the next Keys show what it did, the same write would only be repeated.
		if h.writes = (question{}); ev.Err != nil || h.stale {
			h.writes.next = h.now + retry
		}
	}
}

// Ready returns what is to be done now.
func (h *Holder) Ready() []Action {
	if h.renew.id == 0 && h.now >= h.renew.next && h.busy() && h.upgrade.lease == 0 {
		if h.lease == 0 {
			h.out = append(h.out, Grant{h.ask(&h.renew), TTL})
		} else {
			h.out = append(h.out, KeepAlive{h.ask(&h.renew), h.lease})
		}
	}
	if u := &h.upgrade; u.begun && u.grant == (question{}) && h.holdsAny() {
		h.out = append(h.out, Grant{h.ask(&u.grant), UpgradeTTL})
	}
	if h.writes.id == 0 && h.now >= h.writes.next {
		if t := h.changes(); len(t.Then) > 0 {
			h.out, h.stale = append(h.out, Write{h.ask(&h.writes), t}), true
		}
	}
	is := h.holding()
	if h.starting() {
		is = Holding{Until: h.until, Mark: h.mark, Limit: true}
	}
	if !h.gone() && (!is.Limit || h.until != 0 && h.confirmed == 0) && !same(is, h.told) {
		h.told = is
		h.out = append(h.out, Tell{is})
	}
	out := h.out
	h.out = nil
	return out
}

// starting says whether the vrrp worker still knows more than this machine, which has to move the
// keys of the one before it to its own lease.
func (h *Holder) starting() bool {
	return h.now < h.young && (h.until == 0 || h.first || slices.ContainsFunc(h.wanted, func(name string) bool {
		return h.owners[name] == h.self && !h.holds(name)
	}))
}

// busy says whether a lease is needed. Who may want something soon has it ready.
func (h *Holder) busy() bool {
	return h.heard != 0 && !h.gone() || h.holdsAny()
}

func (h *Holder) holdsAny() bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(h.keys)), h.holds)
}

// mayTake says whether an instance may be taken that nobody has. While nobody gave leases somebody
// may have become owner without one (Want.Owned). He is to get his first, or to let go.
func (h *Holder) mayTake(name string) bool {
	if slices.Contains(h.owned, name) {
		return true
	}
	if h.unsettled(name) {
		return false
	}
	if h.owners[name] == h.self {
		return true
	}
	since, known := h.free[name]
	if !known {
		h.free[name], since = h.now, h.now
	}
	return h.now >= since+h.skews[name]
}

// unsettled reports whether another director may own the instance without a lease.
func (h *Holder) unsettled(name string) bool { return h.now < h.steady+TTL && !h.leased[name] }

func (h *Holder) ask(q *question) uint64 {
	h.asks++
	q.id, q.at = h.asks, h.now
	return q.id
}

// changes lets go of what is not wanted any more, or else takes what nobody has.
func (h *Holder) changes() (t cluster.Txn) {
	for _, name := range slices.Sorted(maps.Keys(h.keys)) {
		if kv := h.keys[name]; h.heard != 0 && h.owners[name] == h.self && !slices.Contains(h.wanted, name) {
			h.dropped[name] = kv.ModRev
			t.If = append(t.If, cluster.Compare{Key: kv.Key, ModRev: kv.ModRev})
			t.Then = append(t.Then, cluster.Op{Key: kv.Key})
		}
	}
	if len(t.Then) > 0 || h.lease == 0 || h.now >= h.until || h.confirmed == 0 {
		return t
	}
	value, _ := json.Marshal(Owner{h.self})
	maps.DeleteFunc(h.free, func(name string, _ time.Duration) bool {
		return !slices.Contains(h.wanted, name) || h.owners[name] != ""
	})
	lease := cmp.Or(h.upgrade.lease, h.lease)
	for _, name := range h.wanted {
		by := h.owners[name]
		if h.holds(name) && h.lease == lease || by != "" && by != h.self || !h.mayTake(name) {
			continue
		}
		t.If = append(t.If, cluster.Compare{Key: Prefix + name, ModRev: h.keys[name].ModRev})
		t.Then = append(t.Then, cluster.Op{Key: Prefix + name, Value: value, Lease: lease})
	}
	return t
}

func (h *Holder) holding() (is Holding) {
	is.Lost = h.lost && h.now >= h.others
	is.Until, is.Want, is.Mark = h.until, h.number, h.mark
	if h.now >= h.until {
		is.Until, is.Why = 0, h.why
	}
	for _, name := range h.wanted {
		switch by := h.owners[name]; {
		case h.holds(name):
			if is.Until > 0 {
				is.Names = append(is.Names, name)
			}
		case by != "" && by != h.self:
			if is.Others == nil {
				is.Others = map[string]string{}
			}
			is.Others[name] = by
			is.Unsettled = is.Unsettled || h.unsettled(name)
		}
	}
	return is
}

func same(a, b Holding) bool {
	return slices.Equal(a.Names, b.Names) && a.Want == b.Want && a.Until == b.Until &&
		maps.Equal(a.Others, b.Others) && a.Unsettled == b.Unsettled &&
		a.Lost == b.Lost && a.Why == b.Why && a.Mark == b.Mark && a.Limit == b.Limit
}

// Deadline is when the next Tick is wanted.
func (h *Holder) Deadline() (at time.Duration, ok bool) {
	soonest := func(t time.Duration) {
		if t > h.now && (!ok || t < at) {
			at, ok = t, true
		}
	}
	if !h.busy() && len(h.keys) == 0 {
		return 0, false
	}
	if h.renew.id == 0 {
		soonest(h.renew.next)
	}
	if h.writes.id == 0 {
		soonest(h.writes.next)
	}
	soonest(h.until)
	soonest(h.others)
	soonest(h.steady + TTL)
	for name, since := range h.free {
		soonest(since + h.skews[name])
	}
	soonest(h.heard + silence)
	soonest(h.told.Until)
	soonest(h.young)
	soonest(h.upgrade.until)
	return at, ok
}
