package flows

import (
	"cmp"
	"math"
	"runtime/debug"
)

const (
	// largeTable is from how many entries the table is most of the process's heap.
	largeTable = 500_000
	// largeGCPercent replaces the default, which lets the heap double. The table has no pointers, so more
	// frequent collections cost little.
	largeGCPercent = 25
	// From busyTable entries on, sync may cause much garbage. The heap is still small then, and the fixed cost of a
	// collection would be a tenth of all.
	busyTable, busyGCPercent = 2_000, 300
	mediumTable              = 100_000
)

// collector adapts the garbage collector to the size of the table.
type collector struct {
	percent int // 0: as before
	before  int
}

func (c *collector) adapt(entries int) {
	between := func(from, to, percent int) bool {
		if c.percent == percent { // so that it does not flap
			from, to = from/2, to*2
		}
		return entries > from && entries < to
	}
	switch {
	case between(largeTable, math.MaxInt/2, largeGCPercent):
		c.set(largeGCPercent)
	case between(busyTable, mediumTable, busyGCPercent):
		c.set(busyGCPercent)
	default:
		c.set(0)
	}
}

func (c *collector) set(percent int) {
	if percent == c.percent {
		return
	}
	if was := debug.SetGCPercent(cmp.Or(percent, c.before)); c.percent == 0 {
		c.before = was
	}
	c.percent = percent
}
