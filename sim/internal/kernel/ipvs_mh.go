package kernel

import (
	"encoding/binary"
	"math/bits"
	"net/netip"
	"slices"

	"quorate/ipvs"
	"quorate/sim/wire"
)

// This file models the mh scheduler (ip_vs_mh.c). As in Linux, its table depends on the order in which the
// real servers were added, and on the last weight above 0 of each. Only the hash function differs.

const (
	mhSlots    = 4093
	mhTurnBits = 6 // a server takes fewer than 64 slots in a row
)

// MHServer is a real server as mh sees it.
type MHServer struct {
	Addr   netip.AddrPort
	Weight int // the last one above 0
}

// maglev is the lookup table of one service.
type maglev struct {
	servers []MHServer // the one that was added last comes first
	slots   []uint16   // 1 + an index into servers; nil until it is needed
}

func mhHash(key string, a netip.AddrPort, offset int) int {
	b := a.Addr().As16()
	n := binary.BigEndian.Uint32(b[12:]) + uint32(a.Port()) + uint32(offset)
	return int(wire.NewStream(uint64(n), key).Uint64() >> 33)
}

// rehash updates the lookup tables after ops were applied.
func (l *ipvsState) rehash(ops []ipvs.Op) {
	for _, op := range ops {
		for _, step := range op.Steps(nil) {
			if d := step.Destination; step.Kind == ipvs.AddDestination || d.Weight > 0 {
				l.lastWeights[destKey{op.Service.Key, d.AddrPort()}] = d.Weight
			}
		}
	}
	old := l.maglevs
	l.maglevs = map[ipvs.Key]*maglev{}
	for _, e := range l.mhEntries() {
		m := &maglev{}
		for _, d := range e.Destinations {
			if w := l.lastWeights[destKey{e.Service.Key, d.AddrPort()}]; w > 0 {
				m.servers = append(m.servers, MHServer{d.AddrPort(), w})
			}
		}
		if was := old[e.Service.Key]; was != nil && slices.Equal(was.servers, m.servers) {
			m = was
		}
		l.maglevs[e.Service.Key] = m
	}
}

// mhEntries returns the mh services with their real servers in the kernel's order.
func (l *ipvsState) mhEntries() ipvs.Table {
	var keys []ipvs.Key
	for _, e := range l.table {
		if e.Service.Scheduler == "mh" {
			keys = append(keys, e.Service.Key)
		}
	}
	t, _ := l.mem.Entries(keys) // fails only after Close
	return t
}

// MHEntries returns the services whose order matters, for ipvs.Reorder. The simulated sh uses address order.
func (k *Kernel) MHEntries() ipvs.Table { return k.useIPVS().mhEntries() }

// MHServers returns all that an mh service's lookup table depends on. It must not be modified.
func (v View) MHServers(service ipvs.Key) []MHServer {
	if m := v.k.lvs.maglevs[service]; m != nil {
		return m.servers
	}
	return nil
}

// fill lets the servers take turns at claiming the next free slots of their own sequences.
func (m *maglev) fill() {
	common, largest := 0, 0
	next, stride := make([]int, len(m.servers)), make([]int, len(m.servers))
	for i, s := range m.servers {
		common, largest = gcd(common, s.Weight), max(largest, s.Weight)
		next[i], stride[i] = mhHash("slot", s.Addr, 0)%mhSlots, mhHash("stride", s.Addr, 0)%(mhSlots-1)+1
	}
	shift := max(0, bits.Len(uint(largest/common))-mhTurnBits)
	m.slots = make([]uint16, mhSlots)
	for i, free := 0, mhSlots; free > 0; i = (i + 1) % len(m.servers) {
		for range min(free, max(1, m.servers[i].Weight/common>>shift)) {
			for m.slots[next[i]] != 0 {
				next[i] = (next[i] + stride[i]) % mhSlots
			}
			m.slots[next[i]] = uint16(i + 1)
			free--
		}
	}
}

// choose returns an index into open, or -1 if the client's server accepts no connections.
func (m *maglev) choose(flags ipvs.Flags, open []ipvs.Destination, client netip.AddrPort) int {
	if m.slots == nil {
		m.fill()
	}
	if flags&ipvs.SchedPort == 0 {
		client = netip.AddrPortFrom(client.Addr(), 0)
	}
	at := func(slot int) int {
		addr := m.servers[m.slots[slot%mhSlots]-1].Addr
		return slices.IndexFunc(open, func(d ipvs.Destination) bool { return d.AddrPort() == addr })
	}
	first := mhHash("slot", client, 0) % mhSlots
	found := at(first)
	for n := 0; found < 0 && flags&ipvs.SchedFallback != 0 && n < mhSlots; n++ {
		found = at(mhHash("slot", client, (first+n)%mhSlots))
	}
	return found
}
