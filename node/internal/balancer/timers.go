package balancer

import (
	"cmp"
	"container/heap"
	"slices"
	"time"
)

// timers is a heap of the checks that wait for their next probe.
type timers []timer

// timer holds a copy of the deadline, so comparisons do not touch the checks' memory.
type timer struct {
	at    time.Duration
	check *check
}

func (t timers) Len() int { return len(t) }

// Less breaks ties by file order, which makes runs reproducible.
func (t timers) Less(i, j int) bool {
	if t[i].at != t[j].at {
		return t[i].at < t[j].at
	}
	a, b := t[i].check, t[j].check
	if a.service != b.service {
		return a.service.index < b.service.index
	}
	return cmp.Or(cmp.Compare(a.serverIndex, b.serverIndex), cmp.Compare(a.index, b.index)) < 0
}

func (t timers) Swap(i, j int) {
	t[i], t[j] = t[j], t[i]
	t[i].check.timer, t[j].check.timer = int32(i), int32(j)
}

// Push takes a *check, which unlike a timer fits into an interface without an allocation.
func (t *timers) Push(x any) {
	c := x.(*check)
	at, _ := c.m.Deadline()
	c.timer, *t = int32(len(*t)), append(*t, timer{at, c})
}

func (t *timers) Pop() any {
	last := len(*t) - 1
	(*t)[last].check.timer = -1
	*t = slices.Delete(*t, last, last+1)
	return nil
}

func (t *timers) reserve(n int) { *t = slices.Grow(*t, n) }

// update adds, moves or removes a check's timer to match its machine.
func (t *timers) update(c *check) {
	switch at, waits := c.m.Deadline(); {
	case waits && c.timer < 0:
		heap.Push(t, c)
	case waits && (*t)[c.timer].at != at:
		(*t)[c.timer].at = at
		heap.Fix(t, int(c.timer))
	case !waits && c.timer >= 0:
		heap.Remove(t, int(c.timer))
	}
}

// rebuild drops the checks whose timer has been set to -1, and restores the heap after a change of file order.
func (t *timers) rebuild() {
	*t = slices.DeleteFunc(*t, func(x timer) bool { return x.check.timer < 0 })
	for k, x := range *t {
		x.check.timer = int32(k)
	}
	heap.Init(t)
}

func (t timers) next() (time.Duration, bool) {
	if len(t) == 0 {
		return 0, false
	}
	return t[0].at, true
}
