package speaker

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"quorate/node/announce"
)

const (
	// dialTimeout allows for one lost SYN.
	dialTimeout = 2 * time.Second
	// networkControl is DSCP CS6, the traffic class of routing protocols.
	networkControl = 0xc0
)

func (s settings) dial(ctx context.Context, plan announce.Plan) (*net.TCPConn, error) {
	source, err := s.sourceAddress(plan)
	if err != nil {
		return nil, err
	}
	// TCP keepalives stay on, because a router can turn the hold timer off.
	d := net.Dialer{Timeout: dialTimeout, Control: func(_, _ string, c syscall.RawConn) error {
		var optionErr error
		err := c.Control(func(fd uintptr) { optionErr = s.setOptions(int(fd)) })
		return errors.Join(err, optionErr)
	}}
	return d.DialTCP(ctx, "tcp", netip.AddrPortFrom(source, 0), s.addr)
}

func (s settings) setOptions(fd int) error {
	var key unix.TCPMD5Sig
	level, ttl, minTTL, class := unix.IPPROTO_IP, unix.IP_TTL, unix.IP_MINTTL, unix.IP_TOS
	if addr := s.addr.Addr(); addr.Is4() {
		key.Addr.Family = unix.AF_INET
		copy(key.Addr.Data[2:], addr.AsSlice()) // after the port
	} else {
		level, ttl, minTTL, class = unix.IPPROTO_IPV6, unix.IPV6_UNICAST_HOPS, unix.IPV6_MINHOPCOUNT, unix.IPV6_TCLASS
		key.Addr.Family = unix.AF_INET6
		copy(key.Addr.Data[6:], addr.AsSlice()) // after the port and the flow label
	}
	if len(s.password) > len(key.Key) {
		return problem{"the password is too long for TCP MD5", fmt.Sprintf("use at most %d bytes", len(key.Key))}
	}
	if key.Keylen = uint16(copy(key.Key[:], s.password)); key.Keylen > 0 {
		if err := unix.SetsockoptTCPMD5Sig(fd, unix.IPPROTO_TCP, unix.TCP_MD5SIG, &key); err != nil {
			return problem{"cannot set the TCP MD5 password: " + err.Error(),
				"use a kernel with CONFIG_TCP_MD5SIG and without FIPS mode, or remove the password"}
		}
	}
	return errors.Join(unix.SetsockoptInt(fd, level, ttl, s.ttl), unix.SetsockoptInt(fd, level, minTTL, s.minTTL),
		unix.SetsockoptInt(fd, level, class, networkControl))
}
