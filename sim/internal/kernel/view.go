package kernel

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"quorate/ipvs"
	"quorate/node/netstate"
	"quorate/sim/wire"
)

// View is read-only access to a kernel. NICs are identified by the number of their segment.
type View struct{ k *Kernel }

// Name is the host's name.
func (v View) Name() string { return v.k.name }

// On reports whether the host has power.
func (v View) On() bool { return v.k.on }

// Frozen reports whether the hypervisor has paused the host.
func (v View) Frozen() bool { return v.k.frozen != nil }

// Mono reads the monotonic clock.
func (v View) Mono() time.Duration { return v.k.clock.At(v.k.now()) }

// When returns the simulated time at which the monotonic clock reaches mono.
func (v View) When(mono time.Duration) time.Duration { return v.k.clock.When(mono) }

// Drops returns the counts of discarded packets, by reason.
func (v View) Drops() map[string]uint64 { return maps.Clone(v.k.drops) }

// Segments is the number of NICs.
func (v View) Segments() int { return len(v.k.nics) }

// SegmentOf returns the segment of a named interface.
func (v View) SegmentOf(name string) (int, bool) {
	i := slices.IndexFunc(v.k.nics, func(n *NIC) bool { return n.Name == name })
	return i, i >= 0
}

// SegmentTo returns the first segment whose subnets contain an address.
func (v View) SegmentTo(a netip.Addr) (int, bool) {
	if n := v.k.route(a); n != nil {
		return n.Segment, true
	}
	return 0, false
}

// Addrs returns the current addresses on a segment.
func (v View) Addrs(segment int) []netip.Prefix { return slices.Clone(v.k.nics[segment].addrs) }

// HasAddrs reports whether the host has any address on a segment.
func (v View) HasAddrs(segment int) bool { return len(v.k.nics[segment].addrs) > 0 }

// OwnAddrs returns the addresses that the host has on a segment after boot.
func (v View) OwnAddrs(segment int) []netip.Prefix { return slices.Clone(v.k.nics[segment].own) }

// HasOn reports whether the host has an address on a segment.
func (v View) HasOn(segment int, a netip.Addr) bool { return v.k.nics[segment].Has(a) }

// Local reports whether the host has an address on any NIC (arp_ignore 0), or a local route for it.
func (v View) Local(a netip.Addr) bool {
	return slices.ContainsFunc(v.k.nics, func(n *NIC) bool { return n.Has(a) }) || slices.Contains(v.k.localRoutes, a)
}

// BootsWith reports whether an address is one of the host's own.
func (v View) BootsWith(a netip.Addr) bool {
	return slices.ContainsFunc(v.k.nics, func(n *NIC) bool { return n.Owns(a) })
}

// AnswersFor reports whether the host answers ARP and ND for an address.
func (v View) AnswersFor(a netip.Addr) bool { return v.Local(a) && !v.Fenced(a) }

// Holds reports whether the host runs and answers for a VIP on a NIC with carrier.
func (v View) Holds(vip netip.Addr) bool {
	k := v.k
	return k.on && k.frozen == nil && slices.ContainsFunc(k.nics, func(n *NIC) bool { return n.up && n.Has(vip) }) &&
		!v.Fenced(vip)
}

// HasNftables reports whether the kernel can fence addresses.
func (v View) HasNftables() bool { return v.k.nftables }

// Fenced reports whether the kernel is silent for an address, even if it has the address.
func (v View) Fenced(a netip.Addr) bool {
	f := &v.k.fence
	if slices.Contains(f.taken, a) && v.Mono() >= f.running {
		return true
	}
	for _, o := range f.alive {
		if o.Addr == a {
			return o.Until <= v.Mono()
		}
	}
	return false
}

// DropsAdverts reports whether the packet filter drops outgoing adverts.
func (v View) DropsAdverts() bool { return v.k.dropsVRRP }

// DropsInput reports whether the packet filter drops all incoming IP packets.
func (v View) DropsInput() bool { return v.k.closed }

// Reaches reports whether frames of a class get from this host to another.
func (v View) Reaches(to View, segment int, c wire.Class) bool {
	n := v.k.nics[segment]
	return n.lan.Reaches(n.port, to.k.nics[segment].port, c)
}

// Lossy reports whether some frames of a class are lost on the way to another host.
func (v View) Lossy(to View, segment int, c wire.Class) bool {
	n := v.k.nics[segment]
	return n.lan.Lossy(n.port, to.k.nics[segment].port, c)
}

// Linked reports whether cluster traffic passes between two hosts in both directions.
func (v View) Linked(o View) bool {
	return v.Reaches(o, 0, wire.ClassRaft) && o.Reaches(v, 0, wire.ClassRaft)
}

// Paths returns the routes and rules that programs have added.
func (v View) Paths() []netstate.Thing { return slices.Clone(v.k.paths) }

// Neighbour is a copy of an entry of the neighbour table.
type Neighbour struct {
	Addr  netip.Addr
	MAC   wire.MAC
	State string // as ip neigh prints it
	Valid bool   // MAC is known
}

func (e *neighbour) copy() Neighbour { return Neighbour{e.addr, e.mac, e.state.String(), e.valid()} }

// Neighbour returns the entry for an address on a segment, or the zero value.
func (v View) Neighbour(segment int, a netip.Addr) Neighbour {
	if e := v.k.nics[segment].neigh[a]; e != nil {
		return e.copy()
	}
	return Neighbour{}
}

// Neighbours returns the neighbour table of a segment, sorted by address.
func (v View) Neighbours(segment int) (list []Neighbour) {
	for _, a := range slices.SortedFunc(maps.Keys(v.k.nics[segment].neigh), netip.Addr.Compare) {
		list = append(list, v.Neighbour(segment, a))
	}
	return list
}

// IPVSTable returns the IPVS table, which must not be modified. ok is false if IPVS has not been used
// since boot.
func (v View) IPVSTable() (t ipvs.Table, ok bool) {
	if v.k.lvs == nil {
		return nil, false
	}
	return v.k.lvs.table, true
}

// IPVSHistory returns all IPVS tables since boot, oldest first. They must not be modified.
func (v View) IPVSHistory() []TableAt {
	if v.k.lvs == nil {
		return nil
	}
	return v.k.lvs.history
}

// ServersOf returns the real servers to which IPVS gives new connections of a TCP service.
func (v View) ServersOf(service netip.AddrPort) (list []netip.AddrPort) {
	if v.k.lvs == nil {
		return nil
	}
	e, _ := v.k.lvs.find(service)
	for _, d := range e.Destinations {
		if d.Weight > 0 {
			list = append(list, d.AddrPort())
		}
	}
	return list
}

// ConnCounts returns the connection counts of a real server in the IPVS table.
func (v View) ConnCounts(service ipvs.Key, server netip.AddrPort) (active, inactive int) {
	c := v.k.lvs.counts[destKey{service, server}]
	return c.active, c.inactive
}

// Flow is a copy of an IPVS connection entry.
type Flow struct {
	Client, Virtual, Server netip.AddrPort
	Active                  bool
	Injected                bool // its state came from another director
	Replicated              bool // the cluster's log has its state
	// Synced is when the sync daemon last sent the entry, and SyncedEstablished is whether the
	// connection was established then.
	Synced            time.Duration
	SyncedEstablished bool
	Until             time.Duration // when it expires without another packet
}

func (c *ipvsConn) copy() Flow {
	return Flow{c.key.client, c.key.virtual, c.dest.dest, c.active, c.injected, c.replicated, c.synced,
		c.syncedState == stateEstablished, c.until}
}

// Flow returns an IPVS connection. IPVS must be in use.
func (v View) Flow(client, virtual netip.AddrPort) (Flow, bool) {
	if c := v.k.lvs.conns[connKey{client, virtual}]; c != nil {
		return c.copy(), true
	}
	return Flow{}, false
}

// Flows returns all IPVS connections, sorted by client. IPVS must be in use.
func (v View) Flows() (list []Flow) {
	for _, key := range sortedConns(v.k.lvs) {
		list = append(list, v.k.lvs.conns[key].copy())
	}
	return list
}
