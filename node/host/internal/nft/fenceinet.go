package nft

import (
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"quorate/node/host/internal/neigh"
)

// The inet table drops client packets in the input hook, which sees exactly what this host would
// serve. DNAT would lead a packet past that hook, so the prerouting hook exempts the packets of a
// silenced VIP from connection tracking, and thereby from NAT.
//
// A drop in prerouting would save a hook. But with br_netfilter it would also hit the frames that
// this host bridges to the new owner, which look like its own there.

// suspect is the packet priority by which prerouting tells the input hook that the heartbeat is
// missing, so that a packet needs only one lookup in "running". Queueing disciplines treat it like 0.
// A packet that already has a priority keeps it, and passes all rules of both hooks.
const suspect = 0x10

// ipVersion is what the rules for IPv4 and IPv6 differ in.
type ipVersion struct {
	vipSets
	is                 terms
	icmp, announcement byte
	source, dest       field
	allHosts           netip.Addr
}

type inetChains struct{ pre, in, out, untrack *nftables.Chain }

// inet drops packets for a silenced VIP before NAT and IPVS see them, and neighbour discovery in its name.
func (b *fenceBuilder) inet() {
	b.begin(ipFamily, nftables.TypeNFProto)
	successors := b.set(nftables.Set{Name: "successors", KeyType: nftables.TypeEtherAddr, Dynamic: true,
		Size: maxSuccessors})
	b.c.FlushSet(successors)
	v4 := ipVersion{b.vipSets(false), equals(ipFamily, unix.NFPROTO_IPV4), unix.IPPROTO_ICMP,
		neigh.ICMPEchoReply, ip4Source, ip4Dest, neigh.AllHosts}
	v6 := ipVersion{b.vipSets(true), equals(ipFamily, unix.NFPROTO_IPV6), neigh.ProtocolICMPv6,
		neigh.NeighbourAdvertisement, ip6Source, ip6Dest, neigh.AllNodes}
	if !b.spec.hooksIP() {
		return
	}
	ch := inetChains{pre: b.chain("prerouting", nftables.ChainHookPrerouting),
		out: b.chain("output", nftables.ChainHookOutput), untrack: b.chain("untrack", nil)}
	if b.spec.dropsPackets() {
		ch.in = b.chain("input", nftables.ChainHookInput)
	}
	if b.spec.dropsPackets() && !b.passesNAT {
		// Once the VIP is removed, this host may route to it, and its firewall then needs connection tracking.
		// Many kernels find an address in a VRF only together with its interface.
		b.rule(ch.untrack, toLocalAddress(false), untrack())
		b.rule(ch.untrack, toLocalAddress(true), untrack())
	}

	// A forwarded packet passes every hook, so each lets it leave early.
	// IANA has numbered TCP, UDP and both kinds of IP tunnel below ICMPv6.
	var remote terms
	if b.timed() {
		remote = differs(outDevice, number(loopback)...)
	}
	b.rule(ch.out, remote, below(ipProtocol, neigh.ProtocolICMPv6), accept())
	b.rule(ch.out, isLoopback(outDevice), equals(ipProtocol, controlProtocol), b.notRestored(), jump(b.control))
	b.onHeartbeat(firstWord)
	b.on(nil, firstWord, commandProbe)
	if b.timed() {
		b.timedFence(ch, v4)
		b.timedFence(ch, v6)
		b.dropDiscovery(ch.out, v6, b.expired(v6.vipSets, v6.source))
	}
	if len(b.spec.VIPs) == 0 {
		return
	}
	if b.spec.dropsPackets() {
		b.rule(ch.pre, inSet(b.runningKey, b.running), accept())
		b.rule(ch.pre, equals(packetPriority, number(0)...), b.notRestored(), setMeta(packetPriority, suspect))
		b.rule(ch.in, equals(packetPriority, number(0)...), accept())
		b.evidenceFence(ch, v4, successors)
		b.evidenceFence(ch, v6, successors)
	} else {
		b.rule(ch.pre, differs(ipProtocol, neigh.ProtocolICMPv6), accept())
		b.noteSuccessor(ch, v6, successors)
	}
	b.dropDiscovery(ch.out, v6, slices.Concat(inSet(v6.source, v6.lost), b.daemonDead()))
}

func (b *fenceBuilder) timedFence(ch inetChains, v ipVersion) {
	b.onLeases(v.is, firstWord, v.source, v.vipSets)
	expired := slices.Concat(v.is, b.expired(v.vipSets, v.dest))
	b.dropIncoming(ch, expired)
	b.rule(ch.out, isLoopback(outDevice), expired, drop()) // NAT of a local client's packets precedes prerouting
}

// noteSuccessor adds a VIP to "lost" when another host announces it.
func (b *fenceBuilder) noteSuccessor(ch inetChains, v ipVersion, successors *nftables.Set) {
	group := neigh.MulticastMAC(v.allHosts)
	// The host's own multicast packets are looped back without an Ethernet header, and do not match.
	b.rule(ch.pre, v.is, equals(v.dest, v.allHosts.AsSlice()...), equals(ipProtocol, v.icmp),
		equals(icmpType, v.announcement), fromEthernet(), equals(etherDest, group[:]...),
		inSet(v.source, v.held), b.daemonDead(), addToSet(v.source, v.lost), addToSet(etherSource, successors))
}

func (b *fenceBuilder) evidenceFence(ch inetChains, v ipVersion, successors *nftables.Set) {
	b.noteSuccessor(ch, v, successors)
	// This host may be a real server of its successor, so forwarded and tunnelled packets pass.
	b.dropIncoming(ch, slices.Concat(v.is, inSet(v.dest, v.lost), fromEthernet(),
		notInSet(etherSource, successors), b.daemonDead()))
}

// dropIncoming drops the matching packets unless they only pass through this host.
func (b *fenceBuilder) dropIncoming(ch inetChains, match terms) {
	b.rule(ch.in, match, drop())
	b.rule(ch.pre, match, jump(ch.untrack))
}

// dropDiscovery drops the matching neighbour solicitations and advertisements of this host.
func (b *fenceBuilder) dropDiscovery(out *nftables.Chain, v6 ipVersion, match terms) {
	for _, kind := range []byte{neigh.NeighbourSolicitation, neigh.NeighbourAdvertisement} {
		b.rule(out, v6.is, equals(ipProtocol, v6.icmp), equals(icmpType, kind), match, drop())
	}
}
