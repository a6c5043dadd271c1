package kernel

import (
	"cmp"
	"net/netip"
	"time"

	"quorate/sim/wire"
)

// neighbour is an ARP or ND entry with Linux's states (net/core/neighbour.c, RFC 4861 7.3.2). They
// decide how long a client keeps sending to an owner that is gone.
type neighbour struct {
	addr    netip.Addr
	state   neighState
	mac     wire.MAC
	updated time.Duration // of mac
	since   time.Duration // of state, or of the last confirmation while reachable
	probes  int
	gen     uint64 // of the running timer
	queue   []packet
}

type neighState uint8

const (
	_ neighState = iota
	neighIncomplete
	neighReachable
	neighStale
	neighDelay
	neighProbe
	neighFailed
)

func (s neighState) String() string {
	return [...]string{"NONE", "INCOMPLETE", "REACHABLE", "STALE", "DELAY", "PROBE", "FAILED"}[s]
}

func (e *neighbour) valid() bool {
	return e.state != 0 && e.state != neighIncomplete && e.state != neighFailed
}

// entry finds or creates the entry for an address.
func (n *NIC) entry(a netip.Addr) *neighbour {
	e := n.neigh[a]
	if e == nil {
		e = &neighbour{addr: a}
		n.neigh[a] = e
	}
	return e
}

// packet is an echo message or, if tcp is set, a TCP segment on its way to a neighbour.
type packet struct {
	src   netip.Addr
	dst   netip.Addr // if invalid, the neighbour's address
	scope *NIC       // of a link-local destination
	echo  wire.Echo
	tcp   []byte
	// conn, if set, is told when the neighbour cannot be resolved.
	conn *Conn
}

// The defaults of net.ipv4.neigh.*. Linux draws the reachable time from 15 to 45 s, and this model
// uses the mean.
const (
	neighReachableTime = 30 * time.Second
	neighDelayTime     = 5 * time.Second
	neighRetransTime   = time.Second
	neighLockTime      = time.Second
	neighSolicits      = 3
	neighQueue         = 64
)

// SetARPTimeout makes the host trust its neighbour entries for d, as many routers do.
func (k *Kernel) SetARPTimeout(d time.Duration) { k.arpTimeout = d }

// resolve sends a packet to a neighbour, resolving its MAC address first if necessary.
func (k *Kernel) resolve(n *NIC, dst netip.Addr, p packet) {
	e := n.entry(dst)
	if (e.state == neighReachable || e.state == neighStale) && k.now()-e.since < k.arpTimeout {
		k.sendTo(n, e, p)
		return
	}
	if e.state == neighReachable && k.now()-e.since >= cmp.Or(k.arpTimeout, neighReachableTime) {
		e.set(k, neighStale)
	}
	switch e.state {
	case 0, neighFailed:
		e.set(k, neighIncomplete)
		e.queue = append(e.queue[:0], p)
		k.solicit(n, e)
	case neighIncomplete:
		if len(e.queue) < neighQueue {
			e.queue = append(e.queue, p)
		} else {
			k.drops["neighbour queue full"]++
		}
	case neighStale:
		e.set(k, neighDelay)
		k.neighTimer(n, e, neighDelayTime)
		k.sendTo(n, e, p)
	default:
		k.sendTo(n, e, p)
	}
}

func (e *neighbour) set(k *Kernel, s neighState) {
	e.state, e.since, e.probes = s, k.now(), 0
	e.gen++
}

func (k *Kernel) sendTo(n *NIC, e *neighbour, p packet) {
	if p.tcp != nil {
		k.SendIP(n, e.mac, wire.IP{TTL: 64, Protocol: wire.ProtoTCP, Src: p.src, Dst: cmp.Or(p.dst, e.addr)}, p.tcp)
		return
	}
	k.ipID++
	k.Transmit(n, k.net.build.Echo(e.mac, n.MAC, wire.IP{TTL: 64, ID: k.ipID, Src: p.src, Dst: cmp.Or(p.dst, e.addr)},
		p.echo))
}

// solicit sends one request: by broadcast while the entry is incomplete, and by unicast while it is
// probed.
func (k *Kernel) solicit(n *NIC, e *neighbour) {
	e.probes++
	if e.addr.Is6() {
		group := wire.SolicitedNode(e.addr) // RFC 4861 7.2.2
		to, dst := group, wire.MulticastMAC(group)
		if e.state == neighProbe {
			to, dst = e.addr, e.mac
		}
		k.Transmit(n, k.net.build.ND(dst, n.MAC, n.Source(e.addr), to, wire.ND{Target: e.addr, MAC: n.MAC}))
	} else {
		dst := wire.Broadcast
		if e.state == neighProbe {
			dst = e.mac
		}
		k.Transmit(n, k.net.build.ARP(dst, n.MAC, wire.ARP{
			Op: wire.ARPRequest, SenderMAC: n.MAC, SenderIP: n.Base.Addr(), TargetIP: e.addr,
		}))
	}
	k.neighTimer(n, e, neighRetransTime)
}

func (k *Kernel) neighTimer(n *NIC, e *neighbour, d time.Duration) {
	e.gen++
	gen := e.gen
	k.After(d, func() {
		if e.gen != gen || n.neigh[e.addr] != e || !k.on {
			return
		}
		switch {
		case e.state == neighDelay:
			e.set(k, neighProbe)
			k.solicit(n, e)
		case e.probes < neighSolicits:
			k.solicit(n, e)
		default:
			e.set(k, neighFailed)
			waiting := e.queue
			e.queue = nil
			k.user.NeighbourChanged(n, e.copy())
			for _, p := range waiting {
				if p.conn != nil {
					p.conn.unreachable()
				}
			}
		}
	})
}

// inputARP answers for all local addresses, and learns as Linux does with arp_accept 0: a request
// for this host creates an entry, and other packets only update one.
func (k *Kernel) inputARP(n *NIC, a wire.ARP) {
	if k.Local(a.SenderIP) {
		// Linux neither defends its address nor learns the other host.
		k.drops["arp: local address announced by another host"]++
	}
	what := "ARP request"
	mine := a.Op == wire.ARPReply && a.TargetIP == n.Base.Addr() && a.SenderIP != a.TargetIP
	if a.Op == wire.ARPReply {
		what = "ARP reply"
		if a.TargetIP.IsUnspecified() && k.user.IgnoresProbeReplies() {
			return
		}
	}
	if a.SenderIP == a.TargetIP {
		k.inputAnnouncement(a.SenderIP)
	}
	if answered := n.answered; mine && a.SenderIP == n.solicited && answered != nil {
		n.answered = nil
		answered()
	}
	if !mine { // the daemon's packet socket filters out replies to the host's own requests
		k.user.Claimed(n, a.SenderIP, a.SenderMAC, what)
	}
	forUs := k.AnswersFor(a.TargetIP)
	e := n.neigh[a.SenderIP]
	probe := a.Op == wire.ARPRequest && a.SenderIP.IsUnspecified() // updates no entry
	switch {
	case a.Op == wire.ARPRequest && forUs && (probe || a.SenderIP != a.TargetIP):
		if !probe {
			k.learnARP(n, n.entry(a.SenderIP), a, neighStale)
		}
		k.Transmit(n, k.net.build.ARP(a.SenderMAC, n.MAC, wire.ARP{Op: wire.ARPReply, SenderMAC: n.MAC,
			SenderIP: a.TargetIP, TargetMAC: a.SenderMAC, TargetIP: a.SenderIP}))
	case probe || e == nil || k.Local(a.SenderIP):
	case a.Op == wire.ARPReply && forUs:
		k.learnARP(n, e, a, neighReachable)
	default:
		k.learnARP(n, e, a, neighStale)
	}
}

// learnARP updates an entry from an ARP packet. Within locktime of the last change, only a gratuitous
// ARP may change the MAC address (arp_process, is_garp).
func (k *Kernel) learnARP(n *NIC, e *neighbour, a wire.ARP, s neighState) {
	if locked := e.valid() && k.now()-e.updated < neighLockTime; !locked || e.mac == a.SenderMAC || a.SenderIP == a.TargetIP {
		k.learn(n, e, a.SenderMAC, s)
	}
}

// learn updates an entry and sends the packets that waited for it.
func (k *Kernel) learn(n *NIC, e *neighbour, mac wire.MAC, s neighState) {
	changed := !e.valid() || e.mac != mac
	if !changed && s == neighStale {
		return // an unsolicited packet with the same address confirms nothing
	}
	e.mac = mac
	e.set(k, s)
	if changed {
		e.updated = k.now()
		k.user.NeighbourChanged(n, e.copy())
	}
	waiting := e.queue
	e.queue = nil
	for _, p := range waiting {
		k.resolve(n, e.addr, p)
	}
}

// Announce sends a gratuitous ARP or an unsolicited neighbour advertisement.
func (k *Kernel) Announce(n *NIC, a netip.Addr) { k.Transmit(n, k.net.build.Announcement(n.MAC, a)) }

// Probe asks who has an address, as duplicate address detection does (RFC 5227 1.1, RFC 4862 5.4.2).
func (k *Kernel) Probe(n *NIC, a netip.Addr) {
	if a.Is6() {
		group, from, nd := wire.SolicitedNode(a), n.MAC.LinkLocal(), wire.ND{Target: a, MAC: n.MAC}
		if isVirtual := [3]byte(n.MAC[:]) == [3]byte{0, 0, 0x5e}; isVirtual {
			from, nd.MAC = netip.IPv6Unspecified(), wire.MAC{}
		}
		k.Transmit(n, k.net.build.ND(wire.MulticastMAC(group), n.MAC, from, group, nd))
		return
	}
	k.Transmit(n, k.net.build.ARP(wire.Broadcast, n.MAC,
		wire.ARP{Op: wire.ARPRequest, SenderMAC: n.MAC, SenderIP: netip.IPv4Unspecified(), TargetIP: a}))
}

// inputND answers solicitations for local addresses, and learns as Linux does (net/ipv6/ndisc.c): a
// solicitation for this host creates an entry, and an advertisement only updates one. There is no
// locktime.
func (k *Kernel) inputND(n *NIC, ip wire.IP, nd wire.ND) {
	if nd.Advertise {
		k.inputNA(n, nd)
		return
	}
	if !n.Has(nd.Target) || k.Fenced(nd.Target) || k.Local(ip.Src) {
		return
	}
	if ip.Src.IsUnspecified() { // duplicate address detection
		k.Announce(n, nd.Target)
		return
	}
	if nd.MAC != (wire.MAC{}) {
		k.learn(n, n.entry(ip.Src), nd.MAC, neighStale)
	}
	k.Transmit(n, k.net.build.ND(nd.MAC, n.MAC, nd.Target, ip.Src,
		wire.ND{Advertise: true, Solicited: true, Override: true, Target: nd.Target, MAC: n.MAC}))
}

// inputNA implements the table in RFC 4861, appendix C.
func (k *Kernel) inputNA(n *NIC, nd wire.ND) {
	if k.Local(nd.Target) {
		k.drops["nd: local address announced by another host"]++
	}
	what := "ND reply"
	if !nd.Solicited {
		what = "neighbour advertisement"
		k.inputAnnouncement(nd.Target)
	}
	k.user.Claimed(n, nd.Target, nd.MAC, what)
	e := n.neigh[nd.Target]
	if e == nil || k.Local(nd.Target) || nd.MAC == (wire.MAC{}) {
		return
	}
	switch {
	case e.valid() && e.mac != nd.MAC && !nd.Override:
		if e.state == neighReachable {
			e.set(k, neighStale)
		}
	case nd.Solicited:
		k.learn(n, e, nd.MAC, neighReachable)
	default:
		k.learn(n, e, nd.MAC, neighStale)
	}
}
