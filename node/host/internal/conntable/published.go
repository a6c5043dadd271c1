package conntable

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// See linux/netfilter/nfnetlink_conntrack.h, nf_conntrack_common.h and nf_conntrack_tcp.h.
const (
	ctGet, ctDelete = unix.NFNL_SUBSYS_CTNETLINK<<8 | 1, unix.NFNL_SUBSYS_CTNETLINK<<8 | 2

	attrOriginal, attrReply, attrStatus, attrProtoInfo, attrStatusMask = 1, 2, 3, 4, 26
	tupleIP, tupleProto                                                = 1, 2
	ipSource4, ipDest4, ipSource6, ipDest6                             = 1, 2, 3, 4
	portSource, portDest                                               = 2, 3
	infoTCP, tcpState                                                  = 1, 1

	wantedStatus                = 1<<1 | 1<<5 // IPS_SEEN_REPLY, IPS_DST_NAT
	stateSynRecv, stateLastOpen = 2, 5        // up to CLOSE_WAIT
	familyHead                  = 4           // nfgenmsg
)

// Translated is a TCP connection whose destination DNAT has changed.
type Translated struct {
	Client, Service netip.AddrPort
	// Target is the program's end, and Peer is the client as that program sees it.
	Target, Peer netip.AddrPort
	original     []byte
}

// Keep returns a copy that stays valid after the call of Published's function.
func (t Translated) Keep() Translated {
	t.original = bytes.Clone(t.original)
	return t
}

// Published calls f for each open connection with DNAT. Since Linux 5.19 the kernel skips the others.
func Published(f func(Translated)) error {
	// A request would load the kernel's modules.
	if count, _ := os.ReadFile("/proc/sys/net/netfilter/nf_conntrack_count"); len(count) == 0 || count[0] == '0' {
		return nil
	}
	nl, err := open(unix.NETLINK_NETFILTER)
	if err == nil {
		defer nl.close()
		status := binary.BigEndian.AppendUint32(nil, wantedStatus)
		filter := appendAttribute(appendAttribute(make([]byte, familyHead), attrStatus, status), attrStatusMask, status)
		err = nl.request(ctGet, unix.NLM_F_DUMP, filter, func(b []byte) {
			if t, is := parseTranslated(b); is {
				f(t)
			}
		})
	}
	if err != nil {
		return fmt.Errorf("cannot list the connections with DNAT: %w", err)
	}
	return nil
}

func parseTranslated(b []byte) (t Translated, is bool) {
	b = b[min(familyHead, len(b)):]
	status := attribute(b, attrStatus)
	if len(status) != 4 || binary.BigEndian.Uint32(status)&wantedStatus != wantedStatus {
		return t, false
	}
	if state := attribute(b, attrProtoInfo, infoTCP, tcpState); len(state) != 1 || state[0] < stateSynRecv || state[0] > stateLastOpen {
		return t, false
	}
	t.original = attribute(b, attrOriginal)
	t.Client, t.Service = parseTuple(t.original)
	t.Target, t.Peer = parseTuple(attribute(b, attrReply))
	return t, t.Client.IsValid() && t.Target.IsValid()
}

func parseTuple(b []byte) (from, to netip.AddrPort) {
	var source, dest netip.Addr
	for kind, payload := range attributes(attribute(b, tupleIP)) {
		switch kind {
		case ipSource4, ipSource6:
			source, _ = netip.AddrFromSlice(payload)
		case ipDest4, ipDest6:
			dest, _ = netip.AddrFromSlice(payload)
		}
	}
	sourcePort, destPort := attribute(b, tupleProto, portSource), attribute(b, tupleProto, portDest)
	if len(sourcePort) != 2 || len(destPort) != 2 || source.BitLen() != dest.BitLen() {
		return from, to
	}
	be := binary.BigEndian
	return netip.AddrPortFrom(source, be.Uint16(sourcePort)), netip.AddrPortFrom(dest, be.Uint16(destPort))
}

// Forget removes connections from connection tracking, where they would stay for five days.
func Forget(list []Translated) {
	nl, err := open(unix.NETLINK_NETFILTER)
	if err != nil {
		return
	}
	defer nl.close()
	for _, t := range list {
		head := []byte{unix.AF_INET6, 0, 0, 0}
		if t.Client.Addr().Is4() {
			head[0] = unix.AF_INET
		}
		// The entry may have ended by itself.
		_ = nl.request(ctDelete, unix.NLM_F_ACK, appendAttribute(head, attrOriginal|unix.NLA_F_NESTED, t.original), func([]byte) {})
	}
}

// Targets tells the DNAT targets on this host from those on others. A connection to another host can survive a move,
// because the next owner's connection tracking picks it up.
type Targets struct {
	// Shared are the interfaces of VRRP and of VIPs. They lead to other hosts, whatever their type is.
	Shared []string
	known  map[netip.Addr]bool
}

// IsHere reports whether an address belongs to this host, or to one of its containers or virtual machines.
func (t *Targets) IsHere(a netip.Addr) bool {
	here, known := t.known[a]
	if !known {
		if here = t.lookUp(a); t.known == nil {
			t.known = map[netip.Addr]bool{}
		}
		t.known[a] = here
	}
	return here
}

func (t *Targets) lookUp(a netip.Addr) bool {
	routes, err := netlink.RouteGet(net.IP(a.AsSlice()))
	if err != nil || len(routes) == 0 || routes[0].Gw != nil {
		return false
	}
	if routes[0].Type == unix.RTN_LOCAL {
		return true
	}
	link, err := netlink.LinkByIndex(routes[0].LinkIndex)
	if err != nil || slices.Contains(t.Shared, link.Attrs().Name) {
		return false
	}
	if link.Type() != "bridge" {
		return isGuestPort(link)
	}
	all, err := netlink.LinkList()
	return err == nil && !slices.ContainsFunc(all, func(port netlink.Link) bool {
		return port.Attrs().MasterIndex == link.Attrs().Index && !isGuestPort(port)
	})
}

func isGuestPort(l netlink.Link) bool {
	tap := l.Type() == "tuntap" && l.Attrs().EncapType == "ether" // a tun device is a VPN
	return tap || l.Type() == "veth" || l.Type() == "netkit"
}
