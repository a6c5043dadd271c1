package reconcile

import (
	"slices"
	"time"

	"quorate/ipvs"
	"quorate/node/internal/event"
)

// countInterval is short enough to notice a flushed table within a second.
const countInterval = 800 * time.Millisecond

// counter tracks how many services the kernel should have. Counting is much cheaper than reading.
type counter struct {
	due      time.Duration
	interval time.Duration
	waiting  bool       // for a TableCounted
	expected int        // ipv4 at the time of the request
	ipv4     int        // IPv4 services after all operations so far
	ipv6     []ipvs.Key // the kernel does not count these, so each request looks one up
	next     int        // index into ipv6
}

func (c *counter) reset(now time.Duration, t ipvs.Table) {
	c.ipv4, c.ipv6, c.due = 0, nil, now+max(c.interval, countInterval)
	for k := range t {
		c.add(t[k].Service.Key, 1)
	}
}

// apply accounts for an operation if sign is 1, and undoes that if it is -1.
func (c *counter) apply(op *ipvs.Op, sign int) {
	switch op.Kind {
	case ipvs.AddService:
		c.add(op.Service.Key, sign)
	case ipvs.DeleteService:
		c.add(op.Service.Key, -sign)
	}
}

func (c *counter) add(k ipvs.Key, n int) {
	if !k.Is6() {
		c.ipv4 += n
	} else if n > 0 {
		c.ipv6 = append(c.ipv6, k)
	} else if at, last := slices.Index(c.ipv6, k), len(c.ipv6)-1; at >= 0 {
		c.ipv6[at] = c.ipv6[last]
		c.ipv6 = c.ipv6[:last]
	}
}

func (c *counter) request() (a event.CountTable) {
	c.waiting, c.expected = true, c.ipv4
	if len(c.ipv6) > 0 {
		c.next = (c.next + 1) % len(c.ipv6)
		a.One = c.ipv6[c.next]
	}
	return a
}

// matches takes the reply to a request. Each mismatch causes a read, so the interval backs off.
func (c *counter) matches(now time.Duration, ev event.TableCounted) bool {
	ok := ev.There && ev.IPv4 == c.expected
	c.interval = min(max(2*c.interval, countInterval), readInterval)
	if ok {
		c.interval = countInterval
	}
	c.waiting, c.due = false, now+c.interval
	return ok
}
