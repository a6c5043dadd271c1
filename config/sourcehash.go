package config

import "fmt"

// shSlots is the size of the sh scheduler's lookup table as distributions build it
// (CONFIG_IP_VS_SH_TAB_BITS=8).
const shSlots = 256

// checkSourceHash warns about real servers that sh leaves without clients. The kernel gives each
// server as many slots as its weight, starting with the last one in the file, until the table is full.
func (c *ctx) checkSourceHash(v *VirtualServer) {
	if v.LBAlgo.V != "sh" {
		return
	}
	slots, idle := 0, 0
	for i := len(v.RealServers) - 1; i >= 0; i-- {
		w := v.RealServers[i].Weight
		inherit(&w, 1, v.Weight)
		if slots >= shSlots && w.V > 0 {
			idle++
		}
		slots += min(max(w.V, 1), shSlots)
	}
	if idle > 0 {
		c.warnf(v.LBAlgo.Pos, "out-of-range", "lb_algo",
			fmt.Sprintf("lower the weights so that they add up to at most %d, or use lb_algo mh", shSlots),
			"%d of %d real servers of virtual_server %s get no clients: sh has %d slots and gives each server "+
				"as many as its weight", idle, len(v.RealServers), v, shSlots)
	}
}
