package kernel

import (
	"net/netip"
	"time"

	"quorate/sim/internal/journal"
	"quorate/sim/internal/sched"
	"quorate/sim/wire"
)

// Network is the segments and the kernels that are attached to them. Every kernel has one NIC on
// every segment.
type Network struct {
	LANs []*wire.LAN
	// STP is how long a switch port is blocked after its link comes up.
	STP time.Duration
	// Disturbed is when the last fault began or ended, or a director was reconfigured.
	Disturbed time.Duration
	// Tap, if set, sees every frame that a NIC sends or receives.
	Tap func(n *NIC, frame []byte, sent bool)

	seed    uint64
	sched   *sched.Scheduler
	log     *journal.Log
	changed func()
	kernels []*Kernel
	build   *wire.Builder
	segment []byte // reused by SendCluster
	frames  uint64
	querier uint64 // generation of the IGMP querier
}

// NewNetwork returns a network without segments. It calls changed whenever a VIP may have changed
// its owners, or hosts may have gained or lost their connectivity.
func NewNetwork(seed uint64, s *sched.Scheduler, log *journal.Log, changed func()) *Network {
	return &Network{seed: seed, sched: s, log: log, changed: changed, build: wire.NewBuilder()}
}

// Frames is the number of frames delivered.
func (nw *Network) Frames() uint64 { return nw.frames }

// HostOf returns the name of the host with a MAC address, or "?".
func (nw *Network) HostOf(mac wire.MAC) string {
	for _, k := range nw.kernels {
		for _, n := range k.nics {
			if n.MAC == mac {
				return k.name
			}
		}
	}
	return "?"
}

// deliver schedules the copies of a frame. Hosts are attached in order, so a port number is an index
// into kernels.
func (nw *Network) deliver(segment int, frame []byte, copies []wire.Delivery) {
	for _, d := range copies {
		nw.sched.Deliver(d.After, (*port)(nw.kernels[d.Port].nics[segment]), d.Content(frame))
	}
}

// SetSnooping configures IGMP snooping on all switches. If query is not zero, a querier sends general
// queries at that interval.
func (nw *Network) SetSnooping(age, query time.Duration) {
	nw.querier++
	for i, lan := range nw.LANs {
		lan.Snoop(age)
		if query > 0 {
			nw.query(i, query)
		}
	}
	nw.changed()
}

func (nw *Network) query(segment int, every time.Duration) {
	gen := nw.querier
	src := nw.kernels[0].nics[segment].Base.Addr().As4()
	src[3] = 254
	frame, copies := nw.LANs[segment].Query(nw.build, netip.AddrFrom4(src), every)
	nw.deliver(segment, frame, copies)
	nw.sched.After(every, func() {
		if nw.querier == gen {
			nw.query(segment, every)
		}
	})
}

// Transmit puts a frame on the wire. A NIC that is down loses it.
func (k *Kernel) Transmit(n *NIC, frame []byte) {
	if !k.on || !n.up {
		return
	}
	if p := k.frozen; p != nil { // sent by a timer that expired during a host pause
		p.unsent = append(p.unsent, queuedFrame{n, frame})
		return
	}
	if len(k.kept) > 0 {
		if f, err := wire.Parse(frame); err == nil && f.EtherType == wire.EtherARP {
			k.user.SentARP(f.ARP.SenderIP)
		}
	}
	if k.net.Tap != nil {
		k.net.Tap(n, frame, true)
	}
	snooping, members := n.lan.Snooping(), 0
	if snooping {
		members = n.lan.Members()
	}
	k.net.deliver(n.Segment, frame, n.lan.Send(k.now(), n.port, frame))
	if snooping && n.lan.Members() != members {
		k.net.changed()
	}
}

// port is a NIC as the scheduler sees it.
type port NIC

func (p *port) Host() string { return p.k.name }

// Receive hands a frame to the kernel, or queues it while the host is paused.
func (p *port) Receive(frame []byte) {
	k, n := p.k, (*NIC)(p)
	if !k.on || !n.up {
		return // went down while the frame was in flight
	}
	k.net.frames++
	if k.net.Tap != nil {
		k.net.Tap(n, frame, false)
	}
	switch q := k.frozen; {
	case q == nil:
		k.input(n, frame)
	case len(q.received) < receiveQueue:
		q.received = append(q.received, queuedFrame{n, frame})
	default:
		k.drops["receive queue full"]++
	}
}
