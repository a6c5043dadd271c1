package balancer

import (
	"cmp"
	"container/heap"
	"time"
)

// deadlines are the checks that wait for an instant, the earliest first, so that an event costs
// what it is about and not what the file has.
type deadlines []deadline

// deadline has the instant beside the check: to look it up in thousands of checks costs more than
// to order them.
type deadline struct {
	at time.Duration
	c  *check
}

func (d deadlines) Len() int { return len(d) }

func (d deadlines) Less(i, j int) bool {
	if d[i].at != d[j].at {
		return d[i].at < d[j].at
	}
	return d[i].c.before(d[j].c) // equal instants in the order of the file: the same run twice is the same
}

func (c *check) before(o *check) bool {
	return cmp.Or(inFile(c.service, o.service), cmp.Compare(c.server, o.server),
		cmp.Compare(c.place, o.place)) < 0
}

func (d deadlines) Swap(i, j int) {
	d[i], d[j] = d[j], d[i]
	d[i].c.heap, d[j].c.heap = int32(i), int32(j)
}

// Push is for package heap.
func (d *deadlines) Push(x any) {
	e := x.(deadline)
	e.c.heap = int32(len(*d))
	*d = append(*d, e)
}

// Pop is for package heap.
func (d *deadlines) Pop() any {
	old := *d
	c := old[len(old)-1].c
	old[len(old)-1] = deadline{}
	*d = old[:len(old)-1]
	c.heap = -1
	return c
}

// put brings a check to its place after a step.
func (d *deadlines) put(c *check) {
	at, waits := c.m.Deadline()
	switch {
	case waits && c.heap >= 0:
		if (*d)[c.heap].at != at {
			(*d)[c.heap].at = at
			heap.Fix(d, int(c.heap))
		}
	case waits:
		heap.Push(d, deadline{at, c})
	case c.heap >= 0:
		heap.Remove(d, int(c.heap))
	}
}

// next is the first instant at which a check wants a Tick.
func (d deadlines) next() (time.Duration, bool) {
	if len(d) == 0 {
		return 0, false
	}
	return d[0].at, true
}
