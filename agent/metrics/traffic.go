package metrics

import (
	"maps"
	"slices"
	"time"

	"quorate/ipvs"
	"quorate/node"
)

// trafficKept is how long the counters of a real server are remembered after its last scrape.
const trafficKept = time.Hour

// serverID identifies a real server within a service.
type serverID struct{ service, server string }

// trafficMemory keeps the kernel's last counters of each real server.
//
// A failed server is removed from the IPVS table. Its series must go on, or increase() misses the
// first traffic after its return. They hold their last value and not 0, because the kernel may restore
// the old counters, which would then look like a burst of traffic.
type trafficMemory map[serverID]lastTraffic

type lastTraffic struct {
	ipvs.Traffic
	scraped time.Duration
}

// update stores the counters of servers in the table, and returns those to export for the others.
func (m trafficMemory) update(now time.Duration, services []node.ServiceDetail) map[serverID]ipvs.Traffic {
	absent := map[serverID]ipvs.Traffic{}
	for _, v := range services {
		read := slices.ContainsFunc(v.Fronts, func(f node.KernelService) bool { return !f.Missing })
		for _, r := range v.Servers {
			id := serverID{v.Service, r.Server}
			last, known := m[id]
			switch {
			case r.Kernel != nil:
				last.Traffic = r.Kernel.Traffic
			case known || read:
				absent[id] = last.Traffic
			default:
				continue // the table could not be read, so 0 may be wrong
			}
			last.scraped = now
			m[id] = last
		}
	}
	maps.DeleteFunc(m, func(_ serverID, last lastTraffic) bool { return now-last.scraped > trafficKept })
	return absent
}
