package config

import "fmt"

// shSlots is the size of the sh scheduler's lookup table as distributions build it
// (CONFIG_IP_VS_SH_TAB_BITS=8).
const shSlots = 256

// checkSourceHash warns if sh gives a real server less than half of its share. The kernel gives each
// server as many slots as its weight, starting with the last one in the file, until the table is full.
// The first server with a weight therefore loses most.
func (c *ctx) checkSourceHash(v *VirtualServer) {
	if v.LBAlgo.V != "sh" {
		return
	}
	var first *RealServer
	var weight, total, taken int64 // taken: slots of the servers after first
	for _, r := range v.RealServers {
		w := r.Weight
		inherit(&w, 1, v.Weight)
		total += int64(w.V)
		if first != nil {
			taken += int64(max(w.V, 1))
		} else if w.V > 0 {
			first, weight = r, int64(w.V)
		}
	}
	if slots := max(0, shSlots-taken); first != nil && slots < weight && 2*slots*total < weight*shSlots {
		c.warnf(v.LBAlgo.Pos, "out-of-range", "lb_algo",
			fmt.Sprintf("lower the weights so that they add up to at most %d, or use lb_algo mh", shSlots),
			"real server %s gets %d of the %d slots of sh, because the weights of virtual_server %s add "+
				"up to %d", first, slots, shSlots, v, total)
	}
}
