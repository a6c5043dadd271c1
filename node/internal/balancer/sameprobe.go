package balancer

import (
	"net/netip"
	"slices"
	"time"

	"quorate/node/internal/event"
)

// pair finds checks that ask the same real server for the same, usually for several services. They
// are made at the same instants with the same config.Check, so that the driver can answer all of
// them with one probe. It looks only at whom a check that is new asks, or one that was a twin and
// has left.
func (s *Services) pair(c change, begun []beginner) {
	asked := map[netip.AddrPort]bool{}
	for _, k := range begun {
		asked[k.cfg.Target()] = true
	}
	for _, v := range c.left {
		for _, r := range v.servers {
			for _, k := range r.checks {
				if k.first != nil {
					asked[k.cfg.Target()] = true
				}
			}
		}
	}
	if len(asked) == 0 {
		return
	}
	var list []*check
	for _, v := range s.services {
		for _, r := range v.servers {
			for _, k := range r.checks {
				if !k.cfg.Told() && asked[k.cfg.Target()] {
					k.first = nil
					list = append(list, k)
				}
			}
		}
	}
	p := pairs{make(map[netip.AddrPort]*check, len(asked)), map[netip.AddrPort][]*check{}}
	for _, begun := range []bool{true, false} { // who begins joins those that run
		for _, k := range list {
			if k.begun == begun {
				p.add(k)
			}
		}
	}
}

// maxKinds is how many different checks of one address are compared with others: a file may have
// thousands.
const maxKinds = 50

// pairs are the first of each kind of check, by whom they ask.
type pairs struct {
	first map[netip.AddrPort]*check
	more  map[netip.AddrPort][]*check
}

func (p pairs) add(c *check) {
	at := c.cfg.Target()
	same := p.first[at]
	if same == nil {
		p.first[at] = c
		return
	}
	if !same.cfg.SameAs(c.cfg) {
		list := p.more[at]
		i := slices.IndexFunc(list, func(o *check) bool { return o.cfg.SameAs(c.cfg) })
		if i < 0 {
			if len(list) < maxKinds {
				p.more[at] = append(list, c)
			}
			return
		}
		same = list[i]
	}
	c.first, same.first = same, same
}

// offset is the delay of a check's first probe: usual, or such that it comes with that of its
// twins.
func (c *check) offset(now, usual time.Duration) time.Duration {
	if c.first == nil || !c.first.begun {
		return usual
	}
	if c.first.rests {
		return c.first.m.Offset()
	}
	at, waits := c.first.m.Deadline()
	if !waits {
		return 0 // it is asking
	}
	return max(0, at-now)
}

// probe asks for one attempt.
func (c *check) probe() event.RunProbe {
	if c.first == nil {
		return event.RunProbe{ID: c.id(), Check: c.cfg}
	}
	return event.RunProbe{ID: c.id(), Check: c.first.cfg, Twins: true}
}
