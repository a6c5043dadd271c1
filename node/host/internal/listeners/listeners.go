package listeners

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// Socket is a listening TCP socket, or a UDP socket that is not connected.
type Socket struct {
	netip.AddrPort
	UDP        bool
	OnLoopback bool // it is bound to the device lo
	// Transparent is IP_TRANSPARENT. The kernel tells that since Linux 5.10.
	Transparent bool
}

func (s Socket) String() string {
	if s.UDP {
		return "udp " + s.AddrPort.String()
	}
	return "tcp " + s.AddrPort.String()
}

// The layouts of inet_diag_req_v2 and inet_diag_msg, see sock_diag(7).
const (
	requestSize, replySize         = 56, 72
	offPort, offAddr, offDevice    = 4, 8, 40
	stateUnconnected, stateWaits   = 7, 10      // TCP_CLOSE, TCP_LISTEN
	attrOptions, optionTransparent = 22, 1 << 5 // INET_DIAG_SOCKOPT
	loopback                       = 1
)

// List returns the sockets of the calling thread's network namespace.
func List() (list []Socket, err error) {
	c, err := netlink.Dial(unix.NETLINK_SOCK_DIAG, nil)
	if err != nil {
		return nil, fmt.Errorf("cannot list the listening sockets: %w", err)
	}
	defer func() { _ = c.Close() }()
	for _, kind := range []struct{ protocol, state byte }{{unix.IPPROTO_TCP, stateWaits}, {unix.IPPROTO_UDP, stateUnconnected}} {
		for _, family := range []byte{unix.AF_INET, unix.AF_INET6} {
			request := make([]byte, requestSize)
			request[0], request[1] = family, kind.protocol
			binary.NativeEndian.PutUint32(request[4:], 1<<kind.state)
			replies, err := c.Execute(netlink.Message{Data: request,
				Header: netlink.Header{Type: unix.SOCK_DIAG_BY_FAMILY, Flags: netlink.Request | netlink.Dump}})
			if err != nil {
				return nil, fmt.Errorf("cannot list the listening sockets (kernel modules tcp_diag and udp_diag): %w", err)
			}
			for _, m := range replies {
				if len(m.Data) >= replySize {
					list = append(list, socketOf(m.Data, kind.protocol))
				}
			}
		}
	}
	return list, nil
}

func socketOf(b []byte, protocol byte) Socket {
	addr := netip.AddrFrom16([16]byte(b[offAddr:])).Unmap()
	if b[0] == unix.AF_INET {
		addr = netip.AddrFrom4([4]byte(b[offAddr:]))
	}
	attrs, _ := netlink.UnmarshalAttributes(b[replySize:]) // the kernel has made them
	transparent := slices.ContainsFunc(attrs, func(a netlink.Attribute) bool {
		return a.Type == attrOptions && len(a.Data) > 0 && a.Data[0]&optionTransparent != 0
	})
	return Socket{Transparent: transparent, AddrPort: netip.AddrPortFrom(addr, binary.BigEndian.Uint16(b[offPort:])),
		UDP: protocol == unix.IPPROTO_UDP, OnLoopback: binary.NativeEndian.Uint32(b[offDevice:]) == loopback}
}
