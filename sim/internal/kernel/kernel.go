package kernel

import (
	"net/netip"
	"slices"
	"time"

	"quorate/ipvs"
	"quorate/node/netstate"
	"quorate/sim/internal/journal"
	"quorate/sim/internal/sched"
	"quorate/sim/wire"
	"quorate/vrrp"
)

// Userspace receives what a kernel passes to the programs on its host.
type Userspace interface {
	// SawAdvert is the packet socket's copy of an advert, which it gets before the firewall.
	SawAdvert(n *NIC, f wire.Frame)
	// SawSegment is the same for a TCP segment.
	SawSegment(f *wire.Frame)
	// SawTest is the same for a frame from TestSource.
	SawTest(n *NIC, f *wire.Frame)
	// PassedOn reports a segment that goes on to a finishing director, and who has sent it here.
	PassedOn(from wire.MAC, s Socket, t wire.TCP)
	// SentARP reports the sender's address in an ARP packet that leaves a host with a kept address.
	SentARP(addr netip.Addr)
	// Advert is a packet on a VRRP socket.
	Advert(n *NIC, p vrrp.Packet)
	// ClusterData is the payload of a segment to the cluster port.
	ClusterData(from netip.Addr, data []byte)
	EchoReply(n *NIC, from netip.Addr, mac wire.MAC, e wire.Echo)
	// IgnoresProbeReplies reports whether replies to ARP probes are discarded, because they are
	// meant for another host.
	IgnoresProbeReplies() bool
	// Announced reports another host's gratuitous ARP or unsolicited neighbour advertisement.
	Announced(addr netip.Addr)
	// Claimed reports an ARP or ND packet in which a host says that it has an address.
	Claimed(n *NIC, addr netip.Addr, mac wire.MAC, packet string)
	// NeighbourChanged reports an entry that has failed or has a new MAC address.
	NeighbourChanged(n *NIC, e Neighbour)
	AddressesChanged(n *NIC, routesDropped bool)
	// SyncMessage carries connections from the IPVS sync daemon.
	SyncMessage(entries []byte, count int)
	// Overwriting reports that connection sync is about to update a connection that IPVS has.
	Overwriting(old Flow, established bool)
	// Balanced reports a packet to a virtual server, and its connection before the packet updates it.
	Balanced(e ipvs.Entry, f Flow, t wire.TCP)
}

// Config describes a host's kernel.
type Config struct {
	Name string
	NICs []Interface // one per segment
	// Server makes the host a real server, which accepts TCP connections on all ports.
	Server     bool
	NoNftables bool
}

// Kernel is the kernel of one host.
type Kernel struct {
	View

	name string
	net  *Network
	user Userspace

	on     bool
	clock  sched.Clock
	frozen *pause            // nil unless the hypervisor has paused the host
	drops  map[string]uint64 // by reason

	nics       []*NIC
	loopback   []netip.Addr     // service addresses on a real server's lo
	paths      []netstate.Thing // routes and rules
	ipID       uint16
	arpTimeout time.Duration
	igmp       *wire.Stream // delays of IGMP reports

	listeners   []listener
	gateway     netip.Addr
	localRoutes []netip.Addr
	lookup      func(src, dst netip.Addr, ports []byte) *Kernel // nil unless the host is a router

	nftables  bool
	fence     fence
	refused   []netip.Addr                 // no_accept
	noResets  map[netip.Addr]time.Duration // until when
	dropsVRRP bool                         // outgoing adverts are dropped
	closed    bool                         // all incoming IP packets are dropped

	kept   map[netip.Addr]time.Duration // until when, by the host's clock
	drains []*drainTable

	server      bool
	ports       map[uint16]serving       // port 0 stands for all that are not listed
	dials       map[netip.AddrPort]*Conn // by local address
	port        uint16                   // the last ephemeral port
	clusterPort bool                     // is open
	clusterSeq  uint32
	local       localService

	lvs *ipvsState // nil until first used
}

// Attach adds a host to the network and boots its kernel.
func (nw *Network) Attach(c Config, user Userspace) *Kernel {
	k := &Kernel{name: c.Name, net: nw, user: user, server: c.Server, nftables: !c.NoNftables}
	k.View = View{k}
	// Monotonic clocks start at boot, so no two hosts agree.
	k.clock = sched.NewClock(time.Duration(wire.NewStream(nw.seed, "origin/"+c.Name).Below(uint64(1000 * time.Hour))))
	for i, lan := range nw.LANs {
		spec := c.NICs[i]
		k.nics = append(k.nics, &NIC{Interface: spec, Segment: i, k: k, lan: lan,
			port: lan.AddPort(c.Name, spec.MAC), up: true, own: spec.Own()})
	}
	nw.kernels = append(nw.kernels, k)
	k.Boot()
	return k
}

// Boot starts the kernel with only its own addresses.
func (k *Kernel) Boot() {
	k.on, k.drops, k.ipID = true, map[string]uint64{}, 0
	k.noResets, k.local.accepted, k.local.expects, k.kept, k.drains = nil, nil, nil, nil, nil
	k.refused, k.paths, k.lvs, k.dials, k.localRoutes = nil, nil, nil, nil, nil
	k.fence = fence{wait: k.fence.wait + 1}
	for _, n := range k.nics {
		n.addrs, n.listening, n.neigh = slices.Clone(n.own), false, map[netip.Addr]*neighbour{}
		n.lan.SetUp(n.port, n.up)
		if n.up {
			k.blockPort(n)
		}
	}
}

// Crash cuts the power. It calls endPrograms when the host can no longer send, and then discards the
// addresses and connections.
func (k *Kernel) Crash(endPrograms func()) {
	k.on = false
	endPrograms()
	k.dials = nil
	for _, n := range k.nics {
		n.lan.SetUp(n.port, false)
		n.addrs = nil
	}
	k.net.changed()
}

func (k *Kernel) now() time.Duration { return k.net.sched.Now() }

func (k *Kernel) log(text string) { k.net.log.Note(k.name, journal.Kernel, text) }

// SetDrift makes the monotonic clock run fast or slow, in parts per million.
func (k *Kernel) SetDrift(ppm int64) { k.clock.SetDrift(k.now(), ppm) }

// Drop counts something that the host discarded, and returns the count since boot.
func (k *Kernel) Drop(reason string) uint64 {
	k.drops[reason]++
	return k.drops[reason]
}

// pause holds what waits for a paused host.
type pause struct {
	received, unsent []queuedFrame
	timers           []func() // expired
}

type queuedFrame struct {
	nic  *NIC
	data []byte
}

// receiveQueue is how many frames wait for a paused host: the default ring size of virtio-net.
const receiveQueue = 256

// Freeze pauses the host as a hypervisor does, and stops its clock for stopClock.
func (k *Kernel) Freeze(stopClock time.Duration) {
	k.frozen = &pause{}
	if stopClock > 0 {
		k.clock.Stop(k.now(), stopClock)
	}
	k.net.changed()
}

// Thaw ends a pause. It calls clockStarted once the clock runs again, and then processes the queued
// frames and timers.
func (k *Kernel) Thaw(clockStarted func()) {
	p := k.frozen
	k.frozen = nil
	k.clock.Start(k.now())
	clockStarted()
	if !k.on {
		return
	}
	for _, f := range p.unsent {
		k.Transmit(f.nic, f.data)
	}
	for _, f := range p.received {
		k.input(f.nic, f.data)
	}
	for _, expire := range p.timers {
		expire()
	}
	k.net.changed()
}

// After calls f after d or, if the host is paused then, when the pause ends.
func (k *Kernel) After(d time.Duration, f func()) {
	k.net.sched.After(d, func() {
		if p := k.frozen; p != nil {
			p.timers = append(p.timers, f)
			return
		}
		f()
	})
}
