package flows

import (
	"bytes"
	"cmp"
	"net/netip"
	"slices"
	"time"

	"quorate/ipvs/connsync"
)

// sink is what this kernel is given of the others' connections.
type sink struct {
	began  bool // there was a group
	met    bool // there was a Host
	told   bool // the kernel has services to bind connections to
	caught bool
	kept   bool // the kernel has what it was given before this Relay began

	done     int64            // revision up to which changes were given
	changes  []Change         // what comes next, all of one revision
	entries  connsync.Message // of the first one
	read     int              // how many of these are through
	walk     *walk            // nil: none is needed
	next     *walk
	reroutes reroutes
	rested   time.Duration // when another walk for real servers that have come may begin
	walked   uint64        // the last injection of the last one

	// own is when this kernel told of connections while it might lack others: it has these, and
	// newer.
	own map[string]time.Duration

	seq     uint64
	open    []injection // sent and not answered
	pending int         // bytes of them
	sure    int64       // revision up to which the kernel has all; -1: it lacks older ones

	behind   bool   // Behind is to be said
	question uint64 // that of the last Current, if Complete has not been said; 0: it has
	goal     int64  // sure for that
	// verifyBy is until when Complete waits for the kernel's counters; 0 before the kernel has been given everything.
	verifyBy time.Duration
}

type injection struct {
	seq  uint64
	size int
	rev  int64 // of the table that it ends; 0: it is in the middle
}

// walk gives the kernel connections that are in the table for longer.
type walk struct {
	place Place
	only  map[netip.Addr]bool // whose; nil: all
	first bool                // through a table of which the kernel has not got everything yet
	had   *Table              // but all of this
	given *Table              // the kernel was given exactly these rows, so an unchanged connection needs no injection
	soon  bool                // it does not wait for walkRest
	// reroutes are the real servers whose templates the kernel may have on other servers.
	reroutes map[netip.Addr]bool
	restores []netip.Addr // the real servers whose rows the kernel lacks even for the VIPs that are here
}

func (w *walk) reroute(server netip.Addr) {
	if w.reroutes == nil {
		w.reroutes = map[netip.Addr]bool{}
	}
	w.reroutes[server] = true
}

const (
	// window is how many bytes are on their way to the kernel: the checker worker takes all that have
	// come, and the same again comes meanwhile.
	window     = 128 << 10
	injectSize = 16 << 10
	// walkRest is between two walks for real servers that have come: one may come and go all the
	// time, and have a million connections.
	walkRest = 10 * time.Second
	// maxLooked is how many connections Ready looks at before others have their turn.
	maxLooked = 20_000
)

// begin has everything given to the kernel.
func (s *sink) begin(t *Table) {
	s.began = true
	s.anew(t, nil)
}

// restart begins anew with another table. had is the one before; nil: nobody has kept it.
func (s *sink) restart(t, had *Table) {
	if !s.began {
		return
	}
	whole := had != nil && had != t && !s.walks() && s.whole() >= had.rev
	if s.anew(t, had); whole { // as on the backup of a pair whose owner restarts
		s.walk.given = had
	}
}

func (s *sink) anew(t, had *Table) {
	if s.lacks() {
		had = s.walk.had
	}
	s.done, s.changes, s.walk, s.next, s.sure = t.rev, nil, &walk{first: true, had: had}, nil, -1
	s.behind, s.goal = true, t.rev
	for k := range s.open {
		s.open[k].rev = -1
	}
}

// lacks says that the kernel has not got everything yet.
func (s *sink) lacks() bool { return s.walk != nil && s.walk.first }

// host takes note of a worker that has just started. Its predecessor may not have done all that it
// was asked to. The kernel has outlived both, unless this is the first one of this Relay too.
func (s *sink) host(t *Table, h Host) {
	if !s.met {
		s.met, s.kept = true, !h.Fresh || h.Kept
	} else if h.Fresh {
		s.told, s.caught, s.open, s.pending = false, false, nil, 0
		s.reroutes.again()
		s.restart(t, t)
	}
}

// program has connections given to the kernel again whose real servers it did not know. It does not
// bind them later by itself, and forgets those of a real server that is taken out. An address that
// is here needs only those of the real servers that have returned.
func (r *Relay) program(p Programmed) {
	s := &r.sink
	var vips []netip.Addr
	if len(p.VIPs) == 0 && r.Serves() || slices.ContainsFunc(p.VIPs, r.Here) {
		r.restoreServers(p.Servers, p.VIPs...)
	}
	for _, v := range p.VIPs {
		if a := r.find(v); a != nil && (a.here || !a.released) {
			a.missed = true
		} else {
			vips = append(vips, v)
		}
	}
	if !s.told || len(vips) > 0 || len(p.VIPs) == 0 {
		s.again(r.active.among(vips), vips...) // an active-active VIP has traffic now
	}
}

// again has the connections of some addresses given to the kernel once more; none: all.
func (s *sink) again(soon bool, vips ...netip.Addr) {
	if !s.told || s.walk != nil && s.walk.place == (Place{}) && s.walk.only == nil {
		s.told = true // and the walk that is to come has them
		if s.walk != nil {
			s.walk.given = nil
		}
		return
	}
	if s.next == nil {
		s.next = &walk{only: map[netip.Addr]bool{}}
	}
	s.next.soon = s.next.soon || soon
	if len(vips) == 0 {
		s.next.only = nil
	}
	if s.next.only != nil {
		for _, v := range vips {
			s.next.only[v] = true
		}
	}
}

// owes says whether the kernel is to get the connections of an address again.
func (s *sink) owes(vip netip.Addr) bool {
	for _, w := range []*walk{s.walk, s.next} {
		if w != nil && !w.first && (w.only == nil || w.only[vip]) {
			return true
		}
	}
	return false
}

// nextWalk is when the next walk begins, if there is one to come and none is on.
func (s *sink) nextWalk() (at time.Duration, ok bool) {
	switch {
	case !s.told || !s.began || s.walk != nil || s.next == nil:
		return 0, false
	case s.next.soon || s.question != 0:
		return 0, true
	}
	return s.rested, true
}

func (s *sink) injected(now time.Duration, seq uint64) {
	s.reroutes.injected(now, seq)
	for len(s.open) > 0 && s.open[0].seq <= seq {
		s.pending -= s.open[0].size
		s.sure = max(s.sure, s.open[0].rev)
		s.open = s.open[1:]
	}
}

// Injected is the revision of the table up to which this kernel has the connections of the others;
// 0: it lacks older ones, or has to get some again.
func (r *Relay) Injected() int64 {
	s := &r.sink
	if s.walks() {
		return 0
	}
	return max(0, s.whole())
}

// walks reports whether the kernel has yet to get older connections, for the first time or again.
func (s *sink) walks() bool {
	return s.walk != nil || s.next != nil || len(s.open) > 0 && s.open[0].seq <= s.walked
}

// verifyPatience is how long Complete waits for a page of counters. An older checker worker sends none.
const verifyPatience = time.Second

// answerQuestion emits Complete once the kernel has been given everything, and its counters show nothing missing that
// is worth waiting for.
func (r *Relay) answerQuestion() {
	s := &r.sink
	switch {
	case s.question == 0 || !s.told || !s.began:
	case s.whole() < s.goal || s.walks():
		s.verifyBy = 0
	case s.verifyBy == 0:
		s.verifyBy = r.now + verifyPatience
		r.audit.hasten(r.now)
	case r.audit.hurry && (r.now < s.verifyBy || r.audit.page != nil), r.audit.awaitsRepair():
	default:
		r.actions = append(r.actions, Complete{ID: s.question})
		s.question, s.verifyBy = 0, 0
	}
}

// whole is the revision up to which the kernel has all, and templates on their real servers; -1: it
// lacks older ones.
func (s *sink) whole() int64 {
	if len(s.reroutes.list) > 0 {
		return min(s.sure, s.reroutes.list[0].rev)
	}
	return s.sure
}

// inject gives the kernel what it lacks, as much as it takes now. It reports whether it has looked
// at so much that the rest is to wait for a Tick.
func (r *Relay) inject() (more bool) {
	s := &r.sink
	if !s.told || !s.began {
		return false
	}
	if at, ok := s.nextWalk(); ok && r.now >= at {
		s.walk, s.next = s.next, nil
	}
	for look := maxLooked; s.pending+injectSize <= window && (s.walk != nil || s.done < r.t.rev ||
		s.reroutes.due(r.now) || len(r.active.repairs) > 0); {
		if look <= 0 {
			return true
		}
		var i Inject
		walks := s.walk != nil
		r.fill(&i, &look)
		if r.active.sends(r.now, &i) {
			s.seq++
			i.Seq = s.seq
			s.open = append(s.open, injection{seq: s.seq, size: len(i.Entries), rev: cmp.Or(i.Rev, -1)})
			s.pending += len(i.Entries)
			r.actions = append(r.actions, i)
		}
		if walks {
			s.walked = s.seq
		}
		if s.lacks() || len(s.changes) > 0 {
			continue
		}
		if k := len(s.open); k > 0 {
			s.open[k-1].rev = s.done
		} else {
			s.sure = s.done
		}
	}
	if !s.caught && s.sure >= 0 {
		s.caught = true
		r.actions = append(r.actions, Caught{})
	}
	return false
}

// fill fills an injection from the most urgent source.
func (r *Relay) fill(i *Inject, look *int) {
	switch s := &r.sink; {
	case len(r.active.repairs) > 0:
		r.giveRepairs(i)
	case s.done < r.t.rev: // before the walk, so that nothing older follows what the walk finds
		r.changed(i, look)
	case s.reroutes.due(r.now):
		r.reroute(i)
	default:
		r.walkOn(i, look)
	}
	if r.active.vips != nil && !r.sink.lacks() {
		i.Rev = r.sink.done
	}
}

// add adds a connection, unless the workers could not pass on so much.
func (i *Inject) add(e connsync.Entry) bool {
	if len(i.Entries)+len(e)+3 > injectSize {
		return false
	}
	i.Entries = connsync.AppendEntry(i.Entries, e)
	i.Count++
	return true
}

// walkOn takes the next connections of the table.
func (r *Relay) walkOn(i *Inject, look *int) {
	const most = 16
	w := r.sink.walk
	for !w.place.Done() && *look > 0 && len(i.Entries)+most*(maxConn+3) <= injectSize {
		*look -= most
		r.t.Walk(&w.place, most, func(e connsync.Entry) {
			vip := virtual(e)
			if w.only != nil && !w.only[vip] {
				return
			}
			if r.active.has(e) {
				r.giveWalked(i, e, w)
				return
			}
			if w.given != nil && !e.IsTemplate() && !r.Here(vip) && bytes.Equal(w.given.row(e), r.t.row(e)) {
				return
			}
			rerouted := w.had != nil && sticks(e) && w.had.isElsewhere(e) || // a later walk would not know
				e.IsTemplate() && w.reroutes[e.Server().Addr()] && r.find(vip) != nil && !r.Here(vip)
			if a := r.find(vip); a == nil || !a.here && (a.released || rerouted) || w.first && r.missing(a, e) ||
				a.lacks && !r.knows(a, e) || r.restores(w, a, e) {
				r.give(i, e, rerouted)
			} else {
				a.missed = true
			}
		})
	}
	if w.place.Done() {
		if r.sink.walk = nil; !w.first {
			r.sink.rested = r.now + walkRest
		}
		for _, a := range r.moving {
			a.lacks = a.lacks && r.sink.owes(a.table.Addr)
		}
	}
}

// changed takes the next connections of what others have told.
func (r *Relay) changed(i *Inject, look *int) {
	s := &r.sink
	for *look > 0 {
		if len(s.changes) == 0 && !r.nextChanges() {
			return
		}
		c := &s.changes[0]
		before := s.entries
		e := s.entries.Next()
		if e == nil || c.From == r.self {
			if s.changes = s.changes[1:]; len(s.changes) == 0 {
				s.done = c.Rev
			} else {
				s.openChange()
			}
			continue
		}
		*look--
		if !r.pass(i, c, e) {
			s.entries = before
			return
		}
		s.read++
	}
}

// pass injects the current entry of a change if the kernel needs it. It returns false if i is full.
func (r *Relay) pass(i *Inject, c *Change, e connsync.Entry) bool {
	rerouted := c.Rerouted(r.sink.read)
	if r.active.has(e) {
		return r.giveChange(i, e, rerouted)
	}
	return !r.needs(c, e) || r.give(i, e, rerouted)
}

// nextChanges takes the changes of the next revision that has any.
func (r *Relay) nextChanges() bool {
	s := &r.sink
	list, ok := r.t.Since(s.done)
	if !ok { // it was too long ago
		s.anew(r.t, r.t)
		return false
	}
	if len(list) == 0 {
		s.done = r.t.rev
		return false
	}
	n := 1
	for n < len(list) && list[n].Rev == list[0].Rev {
		n++
	}
	s.changes = slices.Clone(list[:n])
	s.openChange()
	return true
}

func (s *sink) openChange() {
	s.entries, s.read = connsync.Entries(s.changes[0].Entries, s.changes[0].Count), 0
}

// needs says whether the kernel needs what another director has told. Of an address that is here it
// knows better, but for what the former owner tells of connections that were new or closed at the
// end.
func (r *Relay) needs(c *Change, e connsync.Entry) bool {
	a := r.find(c.VIP)
	if a == nil || !a.here {
		return true
	}
	lastWord := c.New(r.sink.read) && (!e.Closes() || r.listening())
	if r.knows(a, e) || !lastWord && !r.missing(a, e) {
		a.missed = true
		return false
	}
	return true
}

// missing says whether the kernel may lack an older connection of an address that is here. What it
// has it must not get again: it may have seen the end of it meanwhile.
func (r *Relay) missing(a *address, e connsync.Entry) bool {
	s := &r.sink
	switch {
	case !s.lacks() || r.knows(a, e):
		return false
	case s.walk.had != nil:
		row := s.walk.had.row(e)
		return row == nil || !alike(row, e) && !a.ahead
	}
	return !s.kept || a.table.Owner != r.self
}

// knows says whether this kernel has told of a connection lately.
func (r *Relay) knows(a *address, e connsync.Entry) bool {
	var space keySpace
	key := appendKey(space[:0], e)
	if at, told := r.sink.own[string(key)]; told && at >= a.since {
		return true
	}
	return r.isPending(a, e)
}

// isPending reports whether a report about a connection is on its way into the log.
func (r *Relay) isPending(a *address, e connsync.Entry) bool {
	k := r.t.keyed(e)
	return a.items.find(k) != nil || r.asked.find(k) != nil
}

// listening says that it matters what this kernel knows by itself: it lacks connections of the
// others, or an address has come here whose former owner still has its say.
func (r *Relay) listening() bool {
	return !r.sink.caught || r.sink.lacks() ||
		slices.ContainsFunc(r.moving, func(a *address) bool { return a.lacks }) ||
		r.arrived != 0 && r.now < r.arrived+2*formerWords
}

// listen takes note of a connection that the kernel has told of, while the Relay is listening.
func (r *Relay) listen(e connsync.Entry) {
	var space keySpace
	s, key := &r.sink, appendKey(space[:0], e)
	if s.own == nil {
		s.own = map[string]time.Duration{}
	}
	if _, told := s.own[string(key)]; told || len(s.own) < maxQueued {
		s.own[string(key)] = r.now
	}
}
