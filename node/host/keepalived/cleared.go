package keepalived

import (
	"quorate/node"
	"quorate/vrrp"
)

// Cleared implements StatsClear. It remembers the counters and does not reset them, because metrics must not
// go backwards. The zero value has cleared nothing.
type Cleared struct{ at map[string]vrrp.Counters }

// Clear makes the current counters the new zero.
func (c *Cleared) Clear(list []node.Detail) {
	c.at = map[string]vrrp.Counters{}
	for _, d := range list {
		c.at[d.Config.Name] = d.Counters
	}
}

// Since changes the counters in list to what was counted since Clear, and returns list.
func (c *Cleared) Since(list []node.Detail) []node.Detail {
	for k, d := range list {
		zero, ok := c.at[d.Config.Name]
		if !ok {
			continue
		}
		if rest, ok := subtract(d.Counters, zero); ok {
			list[k].Counters = rest
		} else { // a reload has replaced the instance
			delete(c.at, d.Config.Name)
		}
	}
	return list
}

// subtract fails if a counter is below its zero.
func subtract(c, zero vrrp.Counters) (vrrp.Counters, bool) {
	ok := true
	less := func(n *uint64, by uint64) {
		ok = ok && *n >= by
		*n -= by
	}
	less(&c.AdvertsSent, zero.AdvertsSent)
	less(&c.AdvertsReceived, zero.AdvertsReceived)
	less(&c.BecameMaster, zero.BecameMaster)
	less(&c.ReleasedMaster, zero.ReleasedMaster)
	less(&c.PriorityZeroSent, zero.PriorityZeroSent)
	less(&c.PriorityZeroReceived, zero.PriorityZeroReceived)
	for k, n := range zero.Rejected {
		less(&c.Rejected[k], n)
	}
	return c, ok
}
