package flows

import "runtime/debug"

const (
	// largeTable is from how many entries the table is most of the process's heap.
	largeTable = 500_000
	// largeGCPercent replaces the default, which lets the heap double. The table has no pointers, so more
	// frequent collections cost little.
	largeGCPercent = 25
)

// collector adapts the garbage collector to the size of the table.
type collector struct {
	lowered bool
	before  int
}

func (c *collector) adapt(entries int) {
	switch {
	case !c.lowered && entries > largeTable:
		c.lowered, c.before = true, debug.SetGCPercent(largeGCPercent)
	case c.lowered && entries < largeTable/2:
		c.lowered = false
		debug.SetGCPercent(c.before)
	}
}
