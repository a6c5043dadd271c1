package balancer

import (
	"time"

	"quorate/ipvs"
	"quorate/node/internal/event"
)

// countEvery: that somebody has emptied the table is noticed within a second, without reading it.
const countEvery = 800 * time.Millisecond

// tableCount is what is known of the number of services in the kernel.
type tableCount struct {
	due      time.Duration
	pause    time.Duration // countEvery; longer after a count that was not as expected
	waiting  bool          // for a TableCounted
	expected int           // of IPv4, when it was asked for
	ipv4     int           // after all operations so far
	six      []ipvs.Key    // services of IPv6 that are there
	next     int           // in six
}

// known takes a table that was read.
func (g *tableCount) known(t ipvs.Table) {
	g.ipv4, g.six = 0, nil
	for _, e := range t {
		g.changed(ipvs.Op{Kind: ipvs.AddService, Service: e.Service}, 1)
	}
}

// changed follows an operation; by is -1 if the kernel did not take it.
func (g *tableCount) changed(op ipvs.Op, by int) {
	k := op.Service.Key
	switch op.Kind {
	case ipvs.AddService:
	case ipvs.DeleteService:
		by = -by
	default:
		return
	}
	switch {
	case !k.Is6():
		g.ipv4 += by
	case by > 0:
		g.six = append(g.six, k)
	default:
		g.six = without(g.six, k)
	}
}

func without(list []ipvs.Key, k ipvs.Key) []ipvs.Key {
	for i, o := range list {
		if o == k {
			list[i] = list[len(list)-1]
			return list[:len(list)-1]
		}
	}
	return list
}

// countDue is when the services are to be counted.
func (s *Services) countDue() (time.Duration, bool) {
	return s.tableCount.due, s.known && !s.reading && !s.tableCount.waiting && s.configured()
}

// look asks for the number of services.
func (s *Services) look() {
	g := &s.tableCount
	if due, ok := s.countDue(); !ok || due > s.now {
		return
	}
	var one ipvs.Key
	if len(g.six) > 0 {
		g.next = (g.next + 1) % len(g.six)
		one = g.six[g.next]
	}
	g.waiting, g.expected = true, g.ipv4
	s.emit(event.CountTable{One: one})
}

// counted has the table read if somebody has changed the number. A count that is never as expected
// must not cost a reading each time.
func (s *Services) counted(ev event.TableCounted) {
	g := &s.tableCount
	g.waiting = false
	if ev.There && ev.IPv4 == g.expected {
		g.pause = countEvery
	} else {
		g.pause = min(max(2*g.pause, countEvery), driftEvery)
		s.readDue = s.now
	}
	g.due = s.now + g.pause
}
