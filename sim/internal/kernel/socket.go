package kernel

import (
	"slices"
	"time"

	"quorate/node"
	"quorate/sim/wire"
	"quorate/vrrp"
)

// Listen opens VRRP sockets on a NIC, or closes them all. The kernel reports the first join and the
// last leave of the VRRP group, even for a killed process. The reports are left out while no switch
// snoops.
func (k *Kernel) Listen(n *NIC, on bool, sockets []node.Socket) {
	was := n.joined()
	n.listening, n.sockets = on, sockets
	if n.joined() == was {
		return
	}
	k.sendIGMPReport(n)
	if !was {
		// Repeat the report within the Unsolicited Report Interval: robustness is 2 (RFC 3376 8.11).
		k.sendIGMPReportLater(n, time.Second)
	}
}

// Listening reports whether the NIC has VRRP sockets.
func (n *NIC) Listening() bool { return n.listening }

// accepts reports whether a VRRP socket of the NIC receives a packet. Sockets are bound to the
// protocol and, for multicast, to the group. Captures confirm that an instance with AH never sees
// an advert without it, and vice versa.
func (n *NIC) accepts(p wire.IP, ah bool) bool {
	return n.listening && (len(n.sockets) == 0 || slices.ContainsFunc(n.sockets, func(s node.Socket) bool {
		return s.AH == ah && (s.Group == p.Dst || !s.Group.IsValid() && !p.Dst.IsMulticast() &&
			s.IPv6 == p.Dst.Is6())
	}))
}

// joined reports whether the NIC is a member of the VRRP multicast group.
func (n *NIC) joined() bool {
	return n.listening && slices.ContainsFunc(n.sockets,
		func(s node.Socket) bool { return s.Group == vrrp.Group(false) })
}

// sendIGMPReport sends an IGMPv3 report for the VRRP group.
func (k *Kernel) sendIGMPReport(n *NIC) {
	if n.lan.Snooping() {
		k.Transmit(n, k.net.build.Report(n.MAC, n.Base.Addr(), vrrp.Group(false), n.joined()))
	}
}

// sendIGMPReportLater sends a report after a random delay, if the NIC is still a member then.
func (k *Kernel) sendIGMPReportLater(n *NIC, most time.Duration) {
	if !n.lan.Snooping() {
		return
	}
	if k.igmp == nil {
		k.igmp = wire.NewStream(k.net.seed, "igmp/"+k.name)
	}
	k.net.sched.After(k.igmp.Between(wire.Range{Max: most}), func() {
		if n.joined() {
			k.sendIGMPReport(n)
		}
	})
}

// inputIGMP answers a general query.
func (k *Kernel) inputIGMP(n *NIC, message []byte) {
	if within, ok := wire.QueryOf(message); ok && n.joined() {
		k.sendIGMPReportLater(n, within)
	}
}
