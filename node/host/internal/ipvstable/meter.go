package ipvstable

import (
	"errors"
	"net/netip"
	"time"

	"quorate/ipvs"
	"quorate/ipvs/kernel"
	"quorate/node"
	"quorate/node/announce"
)

// Reading is the traffic between two calls of [Queue.Measure].
type Reading struct {
	Elapsed   time.Duration             // 0 in the first reading, which has no Traffic
	Traffic   map[ipvs.Key]ipvs.Traffic // without idle services
	TableSize int                       // all services
}

// Measure queues a read of the services' counters. It does not open IPVS, because every attempt on a
// host without IPVS makes the kernel run modprobe.
func (q *Queue) Measure(done func(Reading, error)) {
	q.put(job{run: func() node.Event {
		if services, err := readServices(q.b); err != nil {
			done(Reading{}, err)
		} else {
			done(q.meter.update(time.Now(), services), nil)
		}
		return nil
	}})
}

// CountPackets queues an announce.CountPackets action. A failure only makes a drain wait for its time limit.
func (q *Queue) CountPackets() {
	q.put(job{run: func() node.Event {
		services, err := readServices(q.b)
		if err != nil {
			return nil
		}
		counts := map[netip.Addr]uint64{}
		for _, s := range services {
			if s.Stats != nil {
				counts[s.Addr] += s.Stats.PacketsIn
			}
		}
		return node.RoutingEvent{Event: announce.Packets{Counts: counts}}
	}})
}

func readServices(b ipvs.Backend) ([]ipvs.Service, error) {
	switch b := b.(type) {
	case nil:
		return nil, errors.New("IPVS is not available")
	case *kernel.Netlink:
		return b.Services()
	}
	t, err := b.Table()
	services := make([]ipvs.Service, len(t))
	for i, e := range t {
		services[i] = e.Service
	}
	return services, err
}

// meter turns counters into differences. It works on IPVS services and not on virtual servers, because
// the sum of a group falls when the group loses an address, which would look like a reset.
type meter struct {
	at       time.Time
	counters map[ipvs.Key]ipvs.Traffic
}

func (m *meter) update(now time.Time, services []ipvs.Service) Reading {
	r := Reading{TableSize: len(services), Traffic: map[ipvs.Key]ipvs.Traffic{}}
	if !m.at.IsZero() {
		r.Elapsed = now.Sub(m.at)
	}
	counters := make(map[ipvs.Key]ipvs.Traffic, len(m.counters))
	for _, s := range services {
		if s.Stats == nil {
			continue
		}
		counters[s.Key] = s.Stats.Traffic
		if t := increase(m.counters[s.Key], s.Stats.Traffic); r.Elapsed > 0 && t != (ipvs.Traffic{}) {
			r.Traffic[s.Key] = t
		}
	}
	m.at, m.counters = now, counters
	return r
}

// increase returns the traffic between two values of a service's counters.
func increase(old, cur ipvs.Traffic) ipvs.Traffic {
	if cur.BytesIn < old.BytesIn || cur.BytesOut < old.BytesOut {
		return cur // after ipvsadm -Z, or the service was deleted and added again
	}
	// Over socket options these counters have 32 bits, so one may restart without the others.
	sub := func(old, cur uint64) uint64 {
		if cur < old {
			return cur
		}
		return cur - old
	}
	return ipvs.Traffic{Conns: sub(old.Conns, cur.Conns), PacketsIn: sub(old.PacketsIn, cur.PacketsIn),
		PacketsOut: sub(old.PacketsOut, cur.PacketsOut), BytesIn: cur.BytesIn - old.BytesIn,
		BytesOut: cur.BytesOut - old.BytesOut}
}
