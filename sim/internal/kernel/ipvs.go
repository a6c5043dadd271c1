package kernel

import (
	"cmp"
	"hash/fnv"
	"maps"
	"net/netip"
	"slices"
	"time"

	"quorate/ipvs"
	"quorate/ipvs/ipvstest"
	"quorate/sim/wire"
)

// ipvsState is the IPVS table and its connections. Direct routing rewrites only the MAC address,
// and NAT also the destination. Tunnels are treated as direct routing. The schedulers are rr, wrr,
// lc, wlc, sh and mh (with other hashes than Linux). Others fall back to wlc, with one warning.
// Ties may be broken differently than in Linux, where the order depends on the table's history.
type ipvsState struct {
	ipvsSettings
	mem       ipvstest.Memory
	table     ipvs.Table // a copy of mem's
	history   []TableAt
	conns     map[connKey]*ipvsConn
	back      map[connKey]*ipvsConn // NAT: by client and real server
	templates map[templateKey]*template
	counts    map[destKey]connCount
	cursors   map[ipvs.Key]*cursor
	warned    map[string]bool
	sync      *syncQueue // nil unless the sync daemons run

	maglevs     map[ipvs.Key]*maglev
	lastWeights map[destKey]int
	timeouts    ipvs.Timeouts         // 0: the default
	packets     map[netip.Addr]uint64 // by VIP
}

// TableAt is the IPVS table from an instant on.
type TableAt struct {
	At    time.Duration
	Table ipvs.Table
}

type connKey struct{ client, virtual netip.AddrPort }

type destKey struct {
	service ipvs.Key
	dest    netip.AddrPort
}

type connCount struct{ active, inactive int }

type ipvsConn struct {
	key        connKey
	dest       destKey
	fwd        ipvs.Forward
	active     bool
	until      time.Duration // expiry, unless more packets arrive
	gen        uint64        // of its timer
	counted    bool          // included in its real server's counts
	bound      bool          // to a real server of the table
	state      uint16
	injected   bool  // state came from another director
	replicated bool  // the cluster's log has state
	loggedAt   int64 // the revision since which it has
	// synced is when the sync daemon last sent the connection, in syncedState.
	synced      time.Duration
	syncedState uint16
}

// templateKey identifies a persistent client or, with a netmask, its network.
type templateKey struct {
	service ipvs.Key
	client  netip.Addr
}

type template struct {
	dest   netip.AddrPort
	until  time.Duration
	synced time.Duration // when the sync daemon last sent it
}

// cursor is the position of the rr and wrr schedulers.
type cursor struct{ last, weight int }

// Connection timeouts by TCP state (ip_vs_proto_tcp.c).
const (
	connSynRecv     = time.Minute
	connEstablished = 15 * time.Minute
	connFinWait     = 2 * time.Minute
	connReset       = 10 * time.Second
)

// useIPVS returns the IPVS state, creating it on first use.
func (k *Kernel) useIPVS() *ipvsState {
	if k.lvs == nil {
		k.lvs = &ipvsState{conns: map[connKey]*ipvsConn{}, back: map[connKey]*ipvsConn{},
			templates: map[templateKey]*template{}, counts: map[destKey]connCount{},
			cursors: map[ipvs.Key]*cursor{}, warned: map[string]bool{}, lastWeights: map[destKey]int{},
			packets: map[netip.Addr]uint64{}}
	}
	return k.lvs
}

// SetTimeouts sets the timeouts of connections. Zero selects the default.
func (k *Kernel) SetTimeouts(t ipvs.Timeouts) { k.useIPVS().timeouts = t }

// Packets returns how many packets IPVS has forwarded for each VIP.
func (k *Kernel) Packets() map[netip.Addr]uint64 { return maps.Clone(k.useIPVS().packets) }

// ReadIPVS returns a copy of the IPVS table, with the connection counters of its real servers.
func (k *Kernel) ReadIPVS() ipvs.Table { return k.withCounters(k.useIPVS().table.Clone()) }

// HasConnections reports whether IPVS has any connection.
func (k *Kernel) HasConnections() bool { return len(k.useIPVS().conns) > 0 }

// CountIPVS returns the number of IPv4 services, and whether one service exists.
func (k *Kernel) CountIPVS(one ipvs.Key) (services int, found bool) {
	services, found, _ = k.useIPVS().mem.Count(one) // fails only after Close
	return services, found
}

// ApplyIPVS changes the IPVS table.
func (k *Kernel) ApplyIPVS(ops []ipvs.Op) error {
	l := k.useIPVS()
	for _, op := range ops {
		k.log(op.String())
	}
	err := l.mem.Apply(ops)
	if err != nil {
		k.log(err.Error())
	}
	l.table, _ = l.mem.Table() // fails only after Close
	l.rehash(l.mem.Log)
	k.expireRemoved(l.mem.Log)
	l.mem.Log = nil
	l.history = append(l.history, TableAt{k.now(), l.table})
	return err
}

// find returns the service for a destination. A service with port 0 matches every port.
func (l *ipvsState) find(to netip.AddrPort) (ipvs.Entry, bool) {
	for _, port := range []uint16{to.Port(), 0} {
		if e, ok := l.table.Get(ipvs.Key{Protocol: ipvs.TCP, Addr: to.Addr(), Port: port}); ok {
			return e, true
		}
	}
	return ipvs.Entry{}, false
}

func destination(e ipvs.Entry, at netip.AddrPort) (ipvs.Destination, bool) {
	i := slices.IndexFunc(e.Destinations, func(d ipvs.Destination) bool { return d.AddrPort() == at })
	if i < 0 {
		return ipvs.Destination{}, false
	}
	return e.Destinations[i], true
}

// balance passes a TCP packet to IPVS and reports whether IPVS took it.
func (k *Kernel) balance(n *NIC, f *wire.Frame) bool {
	l := k.lvs
	if l == nil {
		return false
	}
	t, data, err := wire.ParseTCP(f.IP.Src, f.IP.Dst, f.Payload)
	if err != nil {
		return false
	}
	from, to := netip.AddrPortFrom(f.IP.Src, t.Src), netip.AddrPortFrom(f.IP.Dst, t.Dst)
	if c := l.back[connKey{to, from}]; c != nil && !k.Local(to.Addr()) {
		// A NAT reply: replace the real server's address with the virtual one.
		t.Src = c.key.virtual.Port()
		k.forward(to.Addr(), c.key.virtual.Addr(), to.Addr(), t, data)
		return true
	}
	if !k.Local(to.Addr()) {
		return false
	}
	key := connKey{from, to}
	c := l.conns[key]
	e, ok := l.find(to)
	if !ok {
		return false
	}
	isRemoved := func() bool {
		_, there := destination(e, c.dest.dest)
		return c.bound && !there
	}
	if c != nil && l.expireNoDest && isRemoved() { // it was removed while the sysctl was 0
		k.expire(c)
		c = nil
	}
	if c == nil || !c.active && t.Flags&wire.SYN != 0 {
		if t.Flags&wire.SYN == 0 && (!l.sloppy || t.Flags&wire.RST != 0) {
			// With sloppy_tcp off, only a SYN creates a connection. The local TCP resets the rest.
			k.user.Balanced(e, Flow{Client: from, Virtual: to}, t)
			return false
		}
		d, ok := k.schedule(e, from)
		if !ok {
			// No real server is available (ip_vs_leave).
			k.drops["ipvs: no real server"]++
			k.SendIP(n, f.Src, wire.IP{TTL: 64, Protocol: wire.ProtoICMP, Src: to.Addr(), Dst: from.Addr()},
				wire.Refused(f.IP, f.Payload))
			return true
		}
		c = &ipvsConn{key: key, dest: destKey{e.Service.Key, d.AddrPort()}, fwd: d.Forward, bound: true, active: true}
		l.conns[key] = c
		if d.Forward == ipvs.NAT {
			l.back[connKey{from, d.AddrPort()}] = c
		}
	} else if isRemoved() {
		k.drops["ipvs: connection to a removed real server"]++ // expire_nodest_conn is 0
		return true
	}
	l.packets[to.Addr()]++
	k.user.Balanced(e, c.copy(), t)
	k.trackState(c, t)
	dst := c.dest.dest
	if c.fwd == ipvs.NAT {
		t.Dst = dst.Port()
		k.forward(dst.Addr(), from.Addr(), dst.Addr(), t, data)
	} else {
		k.forward(dst.Addr(), from.Addr(), to.Addr(), t, data)
	}
	return true
}

// forward sends a segment from src to dst through the neighbour via.
func (k *Kernel) forward(via, src, dst netip.Addr, t wire.TCP, data []byte) {
	k.sendVia(via, packet{src: src, dst: dst, tcp: wire.Segment(src, dst, t, data)})
}

// trackState updates a connection's state and timeout for a packet from the client.
func (k *Kernel) trackState(c *ipvsConn, t wire.TCP) {
	finWait := cmp.Or(k.lvs.timeouts.TCPFin, connFinWait)
	wait, active, before := cmp.Or(k.lvs.timeouts.TCP, connEstablished), c.active, c.state
	switch {
	case t.Flags&wire.RST != 0, t.Flags&wire.FIN != 0 && before == 0:
		c.state, active, wait = stateClose, false, connReset
	case t.Flags&wire.FIN != 0:
		c.state, active, wait = stateFinWait, false, finWait
	case t.Flags&wire.SYN != 0:
		c.state, active, wait = stateSynRecv, true, connSynRecv
	case active:
		c.state = stateEstablished
	default:
		wait = finWait
	}
	c.injected, c.replicated = false, c.replicated && c.state == before
	k.setTimeout(c, active, wait)
	k.syncConn(c, wait)
}

// setTimeout updates a connection's counters and makes it expire after wait.
func (k *Kernel) setTimeout(c *ipvsConn, active bool, wait time.Duration) {
	l := k.lvs
	k.uncount(c)
	c.active = active
	l.count(c, 1)
	c.counted, c.until = true, k.now()+wait
	c.gen++
	gen := c.gen
	k.net.sched.After(wait, func() {
		if c.gen == gen && k.lvs == l {
			k.expire(c)
		}
	})
}

// uncount removes a connection from its real server's counts.
func (k *Kernel) uncount(c *ipvsConn) {
	if c.counted {
		k.lvs.count(c, -1)
		c.counted = false
	}
}

// expire removes a connection.
func (k *Kernel) expire(c *ipvsConn) {
	l := k.lvs
	k.uncount(c)
	c.gen = 0
	if l.conns[c.key] == c {
		delete(l.conns, c.key)
	}
	if back := (connKey{c.key.client, c.dest.dest}); l.back[back] == c {
		delete(l.back, back)
	}
}

func (l *ipvsState) count(c *ipvsConn, by int) {
	n := l.counts[c.dest]
	if c.active {
		n.active += by
	} else {
		n.inactive += by
	}
	l.counts[c.dest] = n
}

// schedule picks a real server for a new connection. It returns false if none accepts connections.
func (k *Kernel) schedule(e ipvs.Entry, client netip.AddrPort) (ipvs.Destination, bool) {
	l, now := k.lvs, k.now()
	var key templateKey
	if e.Service.Persistence > 0 {
		bits := 32
		if n, ok := ipvs.PrefixLen(e.Service.Netmask); ok {
			bits = n
		}
		key = templateKey{e.Service.Key, netip.PrefixFrom(client.Addr(), bits).Masked().Addr()}
		if t := l.templates[key]; t != nil && now < t.until {
			if d, ok := destination(e, t.dest); ok && (d.Weight > 0 || !l.expireQuiescent) {
				t.until = now + e.Service.Persistence
				k.syncTemplate(key, t)
				return d, true
			}
		}
	}
	open := slices.DeleteFunc(slices.Clone(e.Destinations), func(d ipvs.Destination) bool {
		n := l.counts[destKey{e.Service.Key, d.AddrPort()}]
		return d.Weight <= 0 || d.UpperThreshold > 0 && n.active+n.inactive >= int(d.UpperThreshold)
	})
	if len(open) == 0 {
		return ipvs.Destination{}, false
	}
	slices.Reverse(open) // the kernel's list begins with the server that was added last
	chosen := k.choose(e, open, client)
	if chosen < 0 {
		return ipvs.Destination{}, false
	}
	d := open[chosen]
	if e.Service.Persistence > 0 {
		t := &template{dest: d.AddrPort(), until: now + e.Service.Persistence}
		l.templates[key] = t
		k.syncTemplate(key, t)
	}
	return d, true
}

func (k *Kernel) choose(e ipvs.Entry, open []ipvs.Destination, client netip.AddrPort) int {
	l := k.lvs
	t := l.cursors[e.Service.Key]
	if t == nil {
		t = &cursor{last: -1}
		l.cursors[e.Service.Key] = t
	}
	weighted := true
	switch e.Service.Scheduler {
	case "rr":
		t.last = (t.last + 1) % len(open)
		return t.last
	case "wrr":
		return t.weighted(open)
	case "sh":
		sum := fnv.New32a()
		_, _ = sum.Write(client.Addr().AsSlice()) // never fails
		return int(sum.Sum32()) & 0x7fffffff % len(open)
	case "mh":
		return l.maglevs[e.Service.Key].choose(e.Service.Flags, open, client)
	case "lc":
		weighted = false
	case "wlc":
	default:
		if what := "scheduler " + e.Service.Scheduler; !l.warned[what] {
			l.warned[what] = true
			k.log("not simulated: " + what + "; wlc is used instead")
		}
	}
	// ip_vs_wlc.c: the least of active*256 + inactive per weight.
	best, least := 0, 0
	for i, d := range open {
		n := l.counts[destKey{e.Service.Key, d.AddrPort()}]
		load := n.active*256 + n.inactive
		if i == 0 || !weighted && load < least || weighted && load*open[best].Weight < least*d.Weight {
			best, least = i, load
		}
	}
	return best
}

// weighted is the kernel's interleaved wrr (ip_vs_wrr.c).
func (t *cursor) weighted(open []ipvs.Destination) int {
	most, step := 0, 0
	for _, d := range open {
		most, step = max(most, d.Weight), gcd(d.Weight, step)
	}
	for {
		if t.last = (t.last + 1) % len(open); t.last == 0 {
			if t.weight -= step; t.weight <= 0 {
				t.weight = most
			}
		}
		if open[t.last].Weight >= t.weight {
			return t.last
		}
	}
}

func gcd(a, b int) int {
	for b != 0 {
		a, b = b, a%b
	}
	return a
}
