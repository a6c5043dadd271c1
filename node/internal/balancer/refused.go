package balancer

import (
	"fmt"
	"slices"
	"time"

	"quorate/ipvs"
	"quorate/node/internal/event"
	"quorate/node/internal/vserver"
)

// refusal is an operation that the kernel did not take: a scheduler without its module, a weight
// out of range. It is left out of plans until it is due again, so that everything else goes on.
type refusal struct {
	*ipvs.OpError
	since, due time.Duration
	pause      time.Duration // until due
}

// How long a refused operation is left alone: twice as long each time.
const (
	refusedFirst = 5 * time.Second
	refusedMost  = 5 * time.Minute
)

// opsRefused takes note, and has the table read again: the model took the operations for done.
func (s *Services) opsRefused(list ipvs.Refused) {
	told := map[ipvs.Key]bool{}
	known := make(map[ipvs.Op]int, len(s.refused)) // there may be as many as services
	for at, r := range s.refused {
		known[r.Op] = at
	}
	for _, e := range list {
		s.tableCount.changed(e.Op, -1)
		at, again := known[e.Op]
		if !again {
			at = len(s.refused)
			s.refused = append(s.refused, refusal{since: s.now, pause: refusedFirst / 2})
			if k := e.Op.Service.Key; !told[k] { // the first of a service stands for the others
				told[k] = true
				s.report(event.Entry{Instance: vserver.KeyName(k), Event: event.EventIPVSRefused, Warn: true,
					Detail: fmt.Sprintf("%v; %s", e, e.Todo())})
			}
		}
		r := &s.refused[at]
		r.OpError = e
		r.pause = min(2*r.pause, refusedMost)
		r.due = s.now + r.pause
	}
	s.stale, s.all = true, true
}

// tryable leaves out of a plan what was refused not long ago, and what depends on it. Refusals that
// are no more in the plan are over.
func (s *Services) tryable(ops []ipvs.Op) []ipvs.Op {
	if len(s.refused) == 0 {
		return ops
	}
	planned := make(map[ipvs.Op]bool, len(ops))
	for _, op := range ops {
		planned[op] = true
	}
	before := s.refused
	s.refused = nil
	lasts, held := map[ipvs.Key]bool{}, map[ipvs.Op]bool{}
	missing := map[ipvs.Key]bool{} // services that are not there
	for _, r := range before {
		if !planned[r.Op] {
			continue
		}
		s.refused = append(s.refused, r)
		lasts[r.Op.Service.Key] = true
		if r.due > s.now {
			held[r.Op] = true
			missing[r.Op.Service.Key] = missing[r.Op.Service.Key] || r.Op.Kind == ipvs.AddService
		}
	}
	for _, r := range before {
		if k := r.Op.Service.Key; !lasts[k] {
			lasts[k] = true // told once
			s.report(event.Entry{Instance: vserver.KeyName(k), Event: event.EventIPVSOK,
				Detail: "the kernel now accepts the whole service"})
		}
	}
	next := s.now + driftEvery
	ops = slices.DeleteFunc(slices.Clone(ops), func(op ipvs.Op) bool {
		return held[op] || op.Kind >= ipvs.AddDestination && missing[op.Service.Key]
	})
	for _, r := range s.refused {
		s.stale = true // the model does not say what is missing
		if r.due <= s.now {
			next = min(next, s.now+refusedFirst) // it is tried now; a reading tells whether it was taken
		} else {
			next = min(next, r.due)
		}
	}
	if s.stale {
		s.readDue = next
	}
	return ops
}

// refusals are the conditions, one of each service.
func (s *Services) refusals() (out []event.Condition) {
	places := map[string]int{} // in out, by name
	for _, r := range s.refused {
		name := vserver.KeyName(r.Op.Service.Key)
		c := event.Condition{Kind: event.EventIPVSRefused, Subject: name, Reported: true, SinceAt: r.since,
			Critical: r.Op.Kind == ipvs.AddService,
			Text:     "the kernel rejects part of this service: " + r.Error(), Todo: r.Todo()}
		at, told := places[name]
		switch {
		case !told:
			places[name] = len(out)
			out = append(out, c)
		case c.Critical && !out[at].Critical:
			out[at] = c
		}
	}
	return out
}
