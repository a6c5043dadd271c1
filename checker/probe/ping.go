package probe

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"os"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"quorate/checker"
	"quorate/config"
	"quorate/internal/base/inetsum"
)

var _ = register("PING_CHECK", ping)

// ping sends one ICMP echo request (RFC 792, RFC 4443 4.1). As in keepalived, an ICMP error counts as no answer.
func ping(ctx context.Context, _ Host, c *config.Check) checker.Result {
	if err := echo(ctx, c, time.Now().Add(c.ConnectTimeout.V)); err != nil {
		return failure(ctx, c, "", err)
	}
	return good("answered")
}

// Echo pings an address once and says whether that was answered before ctx ended. It needs root, or a group in
// net.ipv4.ping_group_range.
func Echo(ctx context.Context, a netip.Addr) (answered bool, err error) {
	c := &config.Check{}
	c.ConnectIP.V = a
	err = echo(ctx, c, time.Time{})
	if errors.Is(err, os.ErrDeadlineExceeded) || filteredHere(err) {
		return false, nil
	}
	return err == nil, err
}

// filteredHere says whether a packet filter of this host keeps a ping from leaving. Without the
// right to ping it is the socket that cannot be had.
func filteredHere(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "write" && errors.Is(err, unix.EPERM)
}

// echo sends an echo request as a check asks for, and waits for the reply until end, unless that is zero.
func echo(ctx context.Context, c *config.Check, end time.Time) error {
	to := c.ConnectIP.V.Unmap()
	family, protocol, requestType, replyType := unix.AF_INET, unix.IPPROTO_ICMP, byte(8), byte(0)
	if to.Is6() {
		family, protocol, requestType, replyType = unix.AF_INET6, unix.IPPROTO_ICMPV6, 128, 129
	}
	conn, err := pingSocket(c, family, protocol)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	_ = conn.SetReadDeadline(end)
	defer context.AfterFunc(ctx, func() { _ = conn.SetReadDeadline(time.Unix(1, 0)) })()

	const head = 8 // type, code, checksum, identifier, sequence number
	request := make([]byte, head+24)
	_, _ = rand.Read(request[4:]) // never fails
	request[0] = requestType
	binary.BigEndian.PutUint16(request[2:], inetsum.Of(request)) // for IPv6, the kernel replaces it
	var dst net.Addr = &net.IPAddr{IP: to.AsSlice(), Zone: to.Zone()}
	if _, datagram := conn.(*net.UDPConn); datagram {
		dst = net.UDPAddrFromAddrPort(netip.AddrPortFrom(to, 0))
	}
	if _, err := conn.WriteTo(request, dst); err != nil {
		return err
	}
	for reply := make([]byte, 128); ; {
		n, _, err := conn.ReadFrom(reply)
		if err != nil {
			return err
		}
		if n > head && reply[0] == replyType && bytes.Equal(reply[head:n], request[head:]) {
			return nil
		}
	}
}

// pingSocket prefers the kernel's ping socket, because a raw one receives the replies to all other checks too.
func pingSocket(c *config.Check, family, protocol int) (net.PacketConn, error) {
	fd, err := unix.Socket(family, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, protocol)
	if err != nil {
		fd, err = unix.Socket(family, unix.SOCK_RAW|unix.SOCK_CLOEXEC, protocol)
	}
	if err != nil {
		return nil, os.NewSyscallError("socket", err)
	}
	f := os.NewFile(uintptr(fd), "ping")
	defer f.Close()
	if c.Bind != nil {
		if err := applyBind(fd, c.Bind); err != nil {
			return nil, err
		}
	}
	if from := c.BindTo.V; from.IsValid() {
		at := sockaddr(from.Unmap(), 0)
		if six, ok := at.(*unix.SockaddrInet6); ok && from.IsLinkLocalUnicast() {
			six.ZoneId = zoneIndex(cmp.Or(from.Zone(), c.ConnectIP.V.Zone()))
		}
		if err := unix.Bind(fd, at); err != nil {
			return nil, os.NewSyscallError("bind", err)
		}
	}
	return net.FilePacketConn(f)
}

// zoneIndex returns 0 if there is no such interface.
func zoneIndex(zone string) uint32 {
	if i, err := net.InterfaceByName(zone); err == nil {
		return uint32(i.Index)
	}
	n, _ := strconv.ParseUint(zone, 10, 32)
	return uint32(n)
}
