package examine

import (
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/mdlayher/arp"
	"golang.org/x/sys/unix"

	"quorate/node/doctor"
	"quorate/node/host/frame"
	"quorate/node/host/internal/neigh"
)

// twin looks for another host that has this director's own address: it asks the segment, and this
// host does not hear itself.
func twin(f *doctor.Facts, self netip.Addr) {
	own := func(mac net.HardwareAddr) bool { // a host may answer by another of its interfaces
		list, err := net.Interfaces()
		return err != nil || slices.ContainsFunc(list,
			func(i net.Interface) bool { return slices.Equal(i.HardwareAddr, mac) })
	}
	for name, x := range f.Interfaces {
		if !self.Is4() || !slices.ContainsFunc(x.Addrs, func(a netip.Prefix) bool { return a.Addr() == self }) {
			continue
		}
		card, err := net.InterfaceByName(name)
		if err != nil || len(card.HardwareAddr) != 6 {
			return
		}
		if mac := whoElse(card, self, own); mac != nil {
			f.Twin = mac.String()
		}
		return
	}
}

func whoElse(card *net.Interface, self netip.Addr, own func(net.HardwareAddr) bool) net.HardwareAddr {
	const proto, questions, pause = unix.ETH_P_ARP, 3, 100 * time.Millisecond
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil // without the right to it
	}
	defer func() { _ = unix.Close(fd) }()
	question, err := neigh.RequestAt([6]byte{}, card.HardwareAddr, netip.Addr{}, self)
	to := &unix.SockaddrLinklayer{Protocol: frame.Htons(proto), Ifindex: card.Index, Halen: 6,
		Addr: [8]byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}}
	wait := unix.NsecToTimeval(int64(pause))
	if err != nil || unix.Bind(fd, to) != nil || unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &wait) != nil {
		return nil
	}
	buf := make([]byte, 128)
	for range questions {
		if unix.Sendto(fd, question, 0, to) != nil {
			return nil
		}
		for end := time.Now().Add(pause); time.Now().Before(end); {
			n, err := unix.Read(fd, buf)
			if err != nil || n < 14 {
				continue
			}
			var p arp.Packet
			if p.UnmarshalBinary(buf[14:n]) == nil && p.SenderIP == self && !own(p.SenderHardwareAddr) {
				return p.SenderHardwareAddr
			}
		}
	}
	return nil
}
