package netstate

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// Retry is how long after a failure an operation is planned again.
const Retry = time.Second

const never = time.Duration(math.MaxInt64)

// State is what is wanted on the host, and what is there as far as is known.
type State struct {
	now     time.Duration
	entries map[place][]*entry
	created uint64 // so many entries
	wants   uint64 // so many Want events
	out     []*Op
	removed []*entry // since the last Begun
	retryAt time.Duration
}

// New returns a machine that knows of nothing on the host.
func New() *State { return &State{entries: map[place][]*entry{}, retryAt: never} }

// Owner is whoever wants something on the host: an instance, or the static lines of the file.
type Owner struct {
	want []*entry
	left []Thing // it may be there, though it was not added here
}

// entry is one thing of the kernel's, in the words with which it was added.
type entry struct {
	Thing
	nr      uint64 // order of appearance
	owners  []*Owner
	wanted  uint64 // the latest Want that named it
	noTrack bool   // by that
	there   bool   // it was added, and no news says otherwise
	failed  bool   // the latest operation
	removal *Op    // can still be taken back
	was     bool   // there, before that
}

// Step takes one input. now never decreases.
func (s *State) Step(now time.Duration, ev Event) {
	s.now = max(s.now, now)
	switch ev := ev.(type) {
	case Want:
		s.want(ev)
	case Interface:
		s.lost(ev)
	case Failed:
		s.fail(ev.Op)
	case Look:
		for _, e := range s.sorted(func(e *entry) bool {
			return e.Kind() != Address && len(e.owners) > 0 && e.there && !e.noTrack
		}) {
			s.out = append(s.out, &Op{Thing: e.Thing, Look: true})
		}
	case Tick:
		if s.now >= s.retryAt {
			s.retryAt = never
			s.settle(s.sorted(func(e *entry) bool { return e.failed }))
		}
	}
}

// Ready returns the operations to carry out now, in order, and forgets them.
func (s *State) Ready() []*Op {
	out := s.out
	s.out = nil
	return out
}

// Begun says that the driver has what Ready returned. Until then a removal is Void as soon as
// somebody wants the thing.
func (s *State) Begun() {
	for _, e := range s.removed {
		e.removal = nil
		s.sweep(e)
	}
	s.removed = nil
}

// Deadline is the next instant at which Step(now, Tick{}) is wanted.
func (s *State) Deadline() (time.Duration, bool) { return s.retryAt, s.retryAt != never }

func (s *State) find(t Thing) *entry {
	for _, e := range s.entries[t.place()] {
		if e.SameAs(t) {
			return e
		}
	}
	return nil
}

func (s *State) entry(t Thing) *entry {
	e := s.find(t)
	if e == nil {
		s.created++
		e = &entry{Thing: t, nr: s.created}
		s.entries[t.place()] = append(s.entries[t.place()], e)
	}
	return e
}

// sweep forgets an entry that nobody cares for.
func (s *State) sweep(e *entry) {
	if len(e.owners) > 0 || e.failed {
		return
	}
	at := e.place()
	if s.entries[at] = slices.DeleteFunc(s.entries[at],
		func(o *entry) bool { return o == e }); len(s.entries[at]) == 0 {
		delete(s.entries, at)
	}
}

func (s *State) want(ev Want) {
	s.wants++
	o := ev.Owner
	old, left := o.want, o.left
	o.want, o.left = make([]*entry, 0, len(ev.Things)), nil
	for _, t := range ev.Things {
		e := s.entry(t)
		if e.wanted == s.wants {
			continue // written twice
		}
		e.wanted, e.noTrack = s.wants, t.noTrack()
		if !slices.Contains(e.owners, o) {
			e.owners = append(e.owners, o)
		}
		o.want = append(o.want, e)
	}
	var over []*entry
	drop := func(e *entry) {
		if slices.ContainsFunc(ev.Leave, e.SameAs) {
			o.left = append(o.left, e.Thing)
			s.sweep(e)
		} else {
			over = append(over, e)
		}
	}
	for _, e := range old {
		if e.wanted != s.wants {
			e.owners = slices.DeleteFunc(e.owners, func(p *Owner) bool { return p == o })
			drop(e)
		}
	}
	for _, t := range left {
		if e := s.entry(t); e.wanted != s.wants {
			drop(e)
		} else if ev.Adopt && e.Kind() == Address {
			if e.there = true; e.Mortal() {
				s.do(e, Op{Renew: true})
			}
		}
	}
	s.settle(append(over, o.want...))
}

// settle plans what makes some entries as they are wanted. Addresses come first and go last, since
// a route may name one as its source.
func (s *State) settle(list []*entry) {
	for _, kind := range []Kind{Rule, Route, Address} {
		for _, e := range list {
			if e.Kind() == kind && len(e.owners) == 0 && e.removal == nil {
				e.was = e.there
				e.removal = s.do(e, Op{Remove: true})
				s.removed = append(s.removed, e)
				for _, o := range s.entries[e.place()] { // it was in the way of another one, with another label for instance
					if o.there {
						o.there, list = false, append(list, o)
					}
				}
			}
		}
	}
	for _, kind := range []Kind{Address, Route, Rule} {
		for _, e := range list {
			if e.Kind() != kind || len(e.owners) == 0 {
				continue
			}
			if e.removal != nil {
				e.removal.Void, e.there, e.removal = true, e.was, nil
			}
			if !e.there {
				s.do(e, Op{})
			}
		}
	}
}

func (s *State) do(e *entry, op Op) *Op {
	op.Thing = e.Thing
	e.there, e.failed = !op.Remove, false
	s.out = append(s.out, &op)
	return &op
}

// fail takes the news that an operation was not carried out.
func (s *State) fail(op *Op) {
	e := s.find(op.Thing)
	if e == nil && op.Remove {
		e = s.entry(op.Thing)
	}
	if e == nil || op.Remove == (len(e.owners) > 0) {
		return // the opposite was planned since
	}
	e.there, e.failed = false, true
	s.retryAt = min(s.retryAt, s.now+Retry)
}

// lost adds again what has disappeared from an interface.
func (s *State) lost(ev Interface) {
	planned := len(s.out)
	for _, e := range s.sorted(func(e *entry) bool {
		a := e.Address.Prefix.Addr()
		return e.Kind() == Address && e.Dev == ev.Name && len(e.owners) > 0 && !e.noTrack && !ev.Has[a] &&
			(ev.Back || e.there && ev.Had[a])
	}) {
		if op := s.do(e, Op{}); !ev.Back {
			op.Lost = slices.Clone(e.owners)
		}
	}
	if len(s.out) > planned { // a route whose source the address is could not be added again before it
		s.settle(s.sorted(func(e *entry) bool { return e.failed && e.Kind() != Address }))
	}
}

// sorted lists entries in the order in which things are added, and appeared.
func (s *State) sorted(which func(*entry) bool) []*entry {
	var list []*entry
	for _, at := range s.entries {
		for _, e := range at {
			if which(e) {
				list = append(list, e)
			}
		}
	}
	slices.SortFunc(list, func(a, b *entry) int {
		return cmp.Or(cmp.Compare(a.Kind(), b.Kind()), cmp.Compare(a.nr, b.nr))
	})
	return list
}

// Inherit says what may be on the host although it was not added here: a killed process has left
// it. Nothing happens to it before the owner's next Want.
func (o *Owner) Inherit(things ...Thing) { o.left = append(o.left, things...) }

// Wanted lists what an owner wants, in its own order.
func (o *Owner) Wanted() []Thing {
	out := make([]Thing, len(o.want))
	for k, e := range o.want {
		out[k] = e.Thing
	}
	return out
}

// Left lists what of an owner may be on the host although it does not want it.
func (o *Owner) Left() []Thing { return o.left }

// Held lists all of an owner that is to be removed one day, addresses first, then routes and rules:
// what a process that takes the place of a killed one has to hear with Inherit.
func (o *Owner) Held() []Thing {
	all := append(o.Wanted(), o.left...)
	slices.SortStableFunc(all, func(a, b Thing) int { return cmp.Compare(a.Kind(), b.Kind()) })
	return all
}
