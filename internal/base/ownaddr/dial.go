package ownaddr

import (
	"net"
	"net/netip"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// isVIP is a property of the host, like its routes. So it is kept once per process, and not passed to every client.
var isVIP atomic.Pointer[func(netip.Addr) bool]

// SetVIPs tells AvoidVIPs which addresses are VIPs. is may be called from any goroutine.
func SetVIPs(is func(netip.Addr) bool) { isVIP.Store(&is) }

// AvoidVIPs is a net.Dialer.Control. If the kernel would connect from a VIP, it binds the socket to the address that the
// kernel would choose without the VIPs. A connection from a VIP goes silent when the VIP moves.
//
// It never fails: a connection from a VIP is better than none, and connect reports a missing route itself.
func AvoidVIPs(_, address string, c syscall.RawConn) error {
	is := isVIP.Load()
	if to, err := netip.ParseAddrPort(address); is != nil && err == nil {
		if source, ok := (&Chooser{IsVIP: *is}).replacement(to.Addr()); ok {
			_ = c.Control(func(fd uintptr) { bind(int(fd), source) })
		}
	}
	return nil
}

// replacement returns the source address for a destination, if that differs from the kernel's choice.
func (c *Chooser) replacement(to netip.Addr) (source netip.Addr, ok bool) {
	chosen, err := kernelSource(to)
	if err != nil || !c.IsVIP(chosen.WithZone("")) || c.list() != nil {
		return source, false
	}
	routes, err := netlink.RouteGet(to.AsSlice())
	if err != nil || len(routes) == 0 {
		return source, false
	}
	gateway, _ := netip.AddrFromSlice(routes[0].Gw)
	source = c.substituteFor(chosen, to, gateway.Unmap())
	return source, source != chosen
}

// substituteFor is substitute for any destination. gateway is invalid if the destination is on the link. It keeps the
// VIP if replies might not reach the substitute.
func (c *Chooser) substituteFor(vip, to, gateway netip.Addr) netip.Addr {
	neighbor := to
	if gateway.Is4() { // an IPv6 gateway is usually link-local, and tells nothing about the subnet
		neighbor = gateway
	}
	own := c.find(c.substitute(vip, neighbor))
	offGatewaySubnet := gateway.Is4() && !own.Contains(gateway) && !own.Contains(vip)
	unroutable := isLocalScope(own.Addr()) && !isLocalScope(vip) && !isLocalScope(to) && !own.Contains(to)
	if !own.IsValid() || offGatewaySubnet || unroutable {
		return vip
	}
	return own.Addr()
}

// sharedSpace is the range of carrier-grade NAT (RFC 6598).
var sharedSpace = netip.MustParsePrefix("100.64.0.0/10")

// isLocalScope reports whether the Internet has no route to an address.
func isLocalScope(a netip.Addr) bool {
	return a.IsPrivate() || a.IsLinkLocalUnicast() || sharedSpace.Contains(a)
}

func bind(fd int, source netip.Addr) {
	// The port is then chosen by connect, as for an unbound socket.
	_ = unix.SetsockoptInt(fd, unix.SOL_IP, unix.IP_BIND_ADDRESS_NO_PORT, 1)
	if source.Is4() {
		_ = unix.Bind(fd, &unix.SockaddrInet4{Addr: source.As4()})
	} else {
		_ = unix.Bind(fd, &unix.SockaddrInet6{Addr: source.As16()})
	}
}

// Dialer returns a dialer whose connections do not leave from a VIP.
func Dialer(timeout time.Duration) *net.Dialer {
	return &net.Dialer{Timeout: timeout, Control: AvoidVIPs}
}
