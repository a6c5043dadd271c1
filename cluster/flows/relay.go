package flows

import (
	"net/netip"
	"slices"
	"time"
)

const (
	// gather is how long connections wait for others to share a batch with, unless there are
	// batchConns.
	gather     = 50 * time.Millisecond
	batchConns = 250
	// backlogConns are in a batch if so many have come while the one before was on its way.
	backlogConns = 4000
	// maxQueued connections wait to be told. Beyond, brief ones are dropped, then refreshes, and then
	// new ones. Closed ones are kept until there are maxClosed.
	maxQueued = 200_000
	maxClosed = 500_000
	// LastWords is how long a kernel goes on to tell of connections after their address has left.
	LastWords = 300 * time.Millisecond
	// formerWords is how long a new owner waits for the former one to have its say.
	formerWords = time.Second
	// contested is after which time an address is claimed again that somebody else has claimed
	// while this host has it.
	contested = 2 * time.Second
	retry     = 200 * time.Millisecond

	protocolUDP = 17
)

// Drops counts connections that were not passed on, by the reason.
type Drops struct {
	Refreshes uint64 `json:"refreshes"` // too much to do; it lives on elsewhere
	New       uint64 `json:"new"`       // too much to do
	Closed    uint64 `json:"closed"`    // far too much to do
	Elsewhere uint64 `json:"elsewhere"` // of an address that this host does not have
	Stale     uint64 `json:"stale"`     // of an address that somebody else has claimed
	Garbled   uint64 `json:"garbled"`
	// Superseded counts reports about active-active VIPs that lost to newer information.
	Superseded uint64 `json:"superseded,omitempty"`
}

// Relay is one director's part, see the package's documentation. It has one caller.
type Relay struct {
	self   string
	now    time.Duration
	t      *Table // as Step gets it
	origin *byte  // of t
	owners int64  // revision of t at which the addresses' owners were looked up

	moving     []*address // by address
	found      int        // in moving, by the last search: the next one is mostly for the same
	rest       *address   // for what belongs to none
	unsettled  []*address // those that are to be claimed or released
	arrived    time.Duration
	progressAt time.Duration // the log last took a proposal, or nothing was waiting
	early      []earlyReport // oldest first
	active     active
	all        tally
	drops      Drops
	pace       pace
	expiredAt  time.Duration // see expireQueued
	scan       scan
	flush      flush
	audit      audit
	expiry     expiry
	settling   settling
	overloaded bool // reports were lost since the last complete scan

	joined   bool
	joinedAt time.Duration
	asked    *asked // on its way
	asks     uint64
	sentAt   time.Duration
	pauseTo  time.Duration // after a failure
	turn     int           // whose connections are first in the next batch

	scratch  []byte // for the parts of a batch, until it is encoded
	sink     sink
	deadline time.Duration // 0: none
	actions  []Action
}

// address is one that an instance moves.
type address struct {
	queue
	table      VIP // what the table says of it, but for Seq and what comes after
	here       bool
	came       VIP           // what the table said of it when it last came here
	ahead      bool          // the table of the former group had more of its history than this one
	served     bool          // it has been here
	forgotten  bool          // no instance moves it any more
	since      time.Duration // it is here, or is not
	earlier    time.Duration // the previous value of since
	oldUntil   time.Duration // queued reports up to this time date from an earlier stay here; 0: none do
	lostAt     time.Duration // when another director claimed it; 0: none has
	claimedAt  time.Duration // by this director, and it has not got it yet
	grantedAt  time.Duration // this director's last claim
	handoverAt time.Duration // see handover.go; 0: there has been none since it left
	unsure     bool          // whether its owner in the table claimed it before or after it came here
	released   bool          // nothing more is to be said
	missed     bool          // others have told what was not given to the kernel
	lacks      bool          // it came here while the kernel was to get its connections again
	unread     bool          // the kernel may have connections that the table lacks, see scan
	stranded   bool          // it left with such connections, so it is unread when it returns
	doubted    bool          // see workerStarted
	peeked     bool          // a scan has looked for closes before there was a table
	peeking    bool          // the running one does
	reading    bool          // the running scan looks for those
	resumes    *Batch        // see checkResumed
	seq        uint64
}

// asked is what was proposed and not answered yet.
type asked struct {
	id     uint64
	parts  []saying
	keys   *itemIndex // see index
	drains uint64     // the position up to which it has all queued reports, or 0
	due    bool       // one of its connections is
}

// find returns the proposed item with a key, or nil.
func (a *asked) find(k keyed) *item {
	if a == nil {
		return nil
	}
	return a.index().find(k)
}

// index is built on demand, because the answer usually comes before the next reports.
func (a *asked) index() *itemIndex {
	if a.keys == nil {
		a.keys = &itemIndex{}
		for _, p := range a.parts {
			for _, i := range p.items {
				a.keys.add(i)
			}
		}
	}
	return a.keys
}

// rehash gives all items the hashes of the current table.
func (r *Relay) rehash() {
	for _, a := range r.addresses() {
		a.items.rebuild(len(a.items.buckets), r.t)
	}
	if r.asked != nil {
		keys := r.asked.index()
		keys.rebuild(len(keys.buckets), r.t)
	}
}

// saying is what a batch says of an address.
type saying struct {
	about *address
	items []*item
}

// NewRelay returns that of a director.
func NewRelay(self string) *Relay {
	r := &Relay{self: self, t: NewTable(0), active: active{self: writerOf(self)}}
	r.origin = r.t.origin
	r.sink.behind = true
	r.rest = &address{here: true, queue: queue{all: &r.all, mine: true}}
	return r
}

// Drops returns what was not passed on.
func (r *Relay) Drops() Drops { return r.drops }

// Waiting is how many connections wait to be told, of an address or, if it is not valid, of all.
func (r *Relay) Waiting(vip netip.Addr) (n int) {
	if !vip.IsValid() {
		n = r.all.total()
	} else if a := r.find(vip); a != nil {
		n = a.len()
	}
	if r.asked != nil {
		for _, p := range r.asked.parts {
			if p.about.table.Addr == vip || !vip.IsValid() {
				n += len(p.items)
			}
		}
	}
	return n
}

// Here says whether this host has an address.
func (r *Relay) Here(vip netip.Addr) bool {
	a := r.find(vip)
	return a != nil && a.here
}

// Step takes one input at an instant after 0. t is the table as it is now, which must not change
// before Ready has returned. When there is another one, the one before does not change any more.
func (r *Relay) Step(now time.Duration, t *Table, ev Event) {
	if r.now = now; r.all.total() == 0 && r.asked == nil {
		r.progressAt = now
	}
	if t == nil {
		t = r.t
	}
	replaced := t.origin != r.origin
	if replaced {
		var had *Table
		if t != r.t {
			had = r.t
		}
		r.sink.restart(t, had)
		r.pace.distrust(now, t)
		r.compareTables(t, had)
		r.audit.abandon(now)
	}
	r.t, r.origin = t, t.origin
	if replaced {
		r.rehash()
		r.forgetProgress()
	}
	r.active.observe(now, &r.sink)
	if r.pace.observe(now, t) {
		r.rescan()
	}
	r.expireEarly()
	r.expireQueued()
	switch ev := ev.(type) {
	case Joined:
		if r.sink.began && !r.joined {
			r.dropSuperseded()
		}
		if r.joined, r.joinedAt = true, now; !r.sink.began {
			r.sink.begin(t)
			for _, a := range r.addresses() {
				a.filter(func(i *item) bool { return r.news(i) && (!i.peeked || r.trustsPeek(a)) })
				a.peeking = false
			}
			r.restoreQueued()
			r.adoptEarly()
		}
		r.checkResumed()
	case Parted:
		r.joined, r.sink.behind = false, true
	case Host:
		first := !r.sink.met
		r.sink.host(t, ev)
		r.active.setVIPs(ev.Active)
		r.settle(ev)
		if first || ev.Fresh {
			r.workerStarted(ev)
			r.audit.abandon(now)
			r.flush.unanswered, r.flush.heardAt = 0, now
		}
		r.adoptEarly()
	case Programmed:
		r.spare(ev.Servers)
		r.program(ev)
	case Expired:
		r.expire(ev)
	case Heard:
		r.heard(ev)
	case Gap:
		r.overloaded = r.overloaded || !ev.Withheld
		r.rescan()
	case Flush:
		if r.flush.wanted = ev.ID; r.flush.unanswered == 0 {
			r.flush.probeAt = 0
		}
		r.audit.hasten(now)
	case Counted:
		if r.audit.take(ev); r.sink.verifyBy != 0 {
			r.sink.verifyBy = now + verifyPatience
		}
	case Injected:
		r.sink.injected(r.now, ev.Seq)
	case Answered:
		r.answered(ev)
	case Current:
		r.sink.question, r.sink.goal, r.sink.verifyBy = ev.ID, t.rev, 0
	}
	if _, is := ev.(Host); is || replaced || t.claimed != r.owners {
		r.lookUpOwners(replaced)
	}
}

// addresses returns all of them, and rest.
func (r *Relay) addresses() []*address { return append([]*address{r.rest}, r.moving...) }

func (r *Relay) find(a netip.Addr) *address {
	if r.found < len(r.moving) && r.moving[r.found].table.Addr == a {
		return r.moving[r.found]
	}
	at, found := slices.BinarySearchFunc(r.moving, a,
		func(x *address, a netip.Addr) int { return x.table.Addr.Compare(a) })
	if !found {
		return nil
	}
	r.found = at
	return r.moving[at]
}

// settle takes note of which addresses are here. One that no instance moves any more is given up
// like one that has left.
func (r *Relay) settle(h Host) {
	here := map[netip.Addr]bool{}
	for _, addr := range h.Here {
		here[addr] = true
	}
	moving := map[netip.Addr]bool{}
	for _, addr := range h.Moving {
		if moving[addr] = true; r.find(addr) == nil {
			a := &address{table: VIP{Addr: addr}, since: r.now - LastWords - 1, released: true,
				queue: queue{all: &r.all}}
			at, _ := slices.BinarySearchFunc(r.moving, addr,
				func(x *address, a netip.Addr) int { return x.table.Addr.Compare(a) })
			r.moving = slices.Insert(r.moving, at, a)
		}
	}
	for _, a := range r.moving {
		a.forgotten = !moving[a.table.Addr]
		if here := here[a.table.Addr] && !a.forgotten; here != a.here {
			if here && !a.released && r.now-a.since >= formerWords { // others have had their say meanwhile
				r.abandonReports(a)
			}
			if a.here && a.lostAt != 0 { // it had two owners, and the other one has it still
				r.dropStale(a, r.outlasts)
			}
			// As a second owner, this kernel has restarted timers without the margin, unknown to the other.
			a.missed = a.missed || a.here && !a.mine
			a.stranded = a.stranded || a.here && (a.unread || a.reading)
			if a.earlier = a.since; here && !a.released {
				a.oldUntil = a.since
			}
			a.here, a.since, a.released, a.lostAt, a.claimedAt = here, r.now, false, 0, 0
			if a.unsure {
				a.unsure, a.lostAt = false, r.now
			}
			a.handoverAt = 0
			a.table = r.t.VIP(a.table.Addr)
			if a.lacks = here && r.sink.owes(a.table.Addr); a.lacks && r.sink.next != nil {
				r.sink.next.soon = true
			}
			if here {
				r.arrived, a.served, a.came = r.now, true, a.table
				r.pace.distrust(r.now, r.t) // the former owner's own entries have no margin
			}
		}
	}
}

// lookUpOwners notes whose the addresses are in the table. One that is here and that somebody else
// has claimed is claimed again, but not at once: two owners would do nothing else. In a table that
// is new here a claim may be older than the address: it is taken for that of the former owner.
func (r *Relay) lookUpOwners(replaced bool) {
	r.owners, r.unsettled = r.t.claimed, nil
	r.moving = slices.DeleteFunc(r.moving, func(a *address) bool { return a.forgotten && a.released })
	for _, a := range r.moving {
		v := r.t.VIP(a.table.Addr)
		mine := v.Owner == r.self && !v.Released
		if !mine && !v.Released && v.Epoch > a.table.Epoch {
			if replaced && a.here {
				a.unsure = true
			} else {
				a.lostAt = r.now
			}
		}
		if !a.here && a.lostAt != 0 && !mine {
			r.beginHandover(a)
		}
		if mine && !a.mine && a.handoverAt != 0 {
			r.dropStale(a, r.onlyKnownHere)
		}
		if mine && (a.lostAt != 0 || a.unsure) {
			r.audit.doubtUntil = r.now + doubtFor // the other owner had connections of its own
			r.dropStale(a, func(i *item) bool {
				// A scan repairs a connection that is dropped by mistake, but not a template.
				uncontestedTemplate := a.lostAt == 0 && i.entry.IsTemplate()
				return uncontestedTemplate || r.outlasts(i) || alike(r.t.row(i.entry), i.entry)
			})
		}
		// A director that was stalled may find another's claim released already, so it has not noticed a loss.
		if mine && (a.lostAt != 0 || a.unsure || a.here && !a.mine) {
			r.pace.distrust(r.now, r.t) // the other owner's own entries have no margin
		}
		if mine && !a.mine {
			a.filter(r.stillRefreshes)
			r.dropEarlierStay(a, v)
			if !a.here && r.now >= r.releaseAt(a) { // the log was slow, and its rows may be newer than the reports
				r.dropStale(a, func(i *item) bool { return r.t.row(i.entry) == nil })
			}
			a.grantedAt = r.now
		}
		if a.reading && v.Epoch != a.table.Epoch { // the scan may have listed entries that the other director replaces
			a.reading, a.unread = false, true
		}
		if !a.here && !v.Released && v.Owner != "" && v.Owner != r.self {
			a.unread = false // that director's kernel counts
		}
		if mine && a.here && a.doubted {
			a.unread, a.doubted = a.unread || r.t.Len() <= cheapScan, false
		}
		if mine && a.here && a.stranded {
			a.unread, a.stranded = true, false
		}
		if a.table = v; mine {
			a.lostAt, a.claimedAt, a.unsure = 0, 0, false
		}
		if a.setMine(mine); a.here && !mine || !a.here && !a.released {
			r.unsettled = append(r.unsettled, a)
		}
	}
}

// dropStale drops the reports for a VIP that keep rejects. That includes those in the unanswered
// proposal: if it fails, they would be queued again and could overwrite newer entries.
func (r *Relay) dropStale(a *address, keep func(*item) bool) {
	r.drops.Stale += a.filter(keep)
	if r.asked == nil {
		return
	}
	r.asked.index() // the dropped ones may still reach the log
	for k := range r.asked.parts {
		if p := &r.asked.parts[k]; p.about == a {
			p.items = slices.DeleteFunc(p.items, func(i *item) bool { return !keep(i) })
		}
	}
}

// dropEarlierStay runs when a claim is granted. If another director's claim came in between, even a close from
// an earlier stay may be outdated, by a reuse of the port. A scan finds the closes that were not.
func (r *Relay) dropEarlierStay(a *address, granted VIP) {
	if a.oldUntil != 0 && granted.Epoch > a.came.Epoch+1 {
		before := r.drops.Stale
		r.dropStale(a, func(i *item) bool { return i.at > a.oldUntil || r.t.row(i.entry) == nil })
		a.unread = a.unread || r.drops.Stale > before
	}
	a.oldUntil = 0
}

// dropSuperseded runs when this director rejoins its group. If a VIP has left meanwhile and another
// director has reported on it since it came here, the table's entries may be newer than the reports that waited.
func (r *Relay) dropSuperseded() {
	for _, a := range r.moving {
		v := r.t.VIP(a.table.Addr)
		if !a.here && v.Owner != r.self && (v.Epoch != a.came.Epoch || v.Seq != a.came.Seq || v.Owner != a.came.Owner) {
			r.dropStale(a, func(i *item) bool { return r.t.row(i.entry) == nil })
		}
	}
}

// outlasts says whether a word about a connection still counts after others had their say about it.
// If it does not, and the connection is in use, the kernel tells of it again before long.
func (r *Relay) outlasts(i *item) bool {
	return r.t.row(i.entry) == nil || i.class == closing
}

// stillRefreshes rejects a queued refresh whose row another owner has changed since.
func (r *Relay) stillRefreshes(i *item) bool {
	row := r.t.row(i.entry)
	return i.class != refresh || row == nil || alike(row, i.entry)
}

// news says whether a word that was heard before there was a table tells it something.
func (r *Relay) news(i *item) bool {
	row := r.t.row(i.entry)
	if i.past != nil && row != nil && alike(row, i.entry) {
		i.past.closes = nil // replayed, they would look like another reuse of the port, and a real close would lose
	}
	return !r.covers(row, i.entry) && (row != nil || !i.entry.Over() || i.past != nil)
}
