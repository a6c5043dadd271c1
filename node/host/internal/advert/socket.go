package advert

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"

	"golang.org/x/sys/unix"

	"quorate/internal/base/nowait"
	"quorate/node"
	"quorate/node/host/frame"
	"quorate/vrrp"
)

// Socket sends and receives one kind of VRRP packet on one interface.
type Socket struct {
	node.Socket
	Interface string
	index     int
	fd        int           // non-blocking
	tap       *frame.Socket // if set, it receives; fd only sends and holds the group membership
	ttl       int           // of unicast packets, as last set

	src netip.Addr // of the last advert
	oob []byte     // the control message that selects src
}

// Open opens a socket. A multicast socket is bound to its group, as in keepalived, which keeps out
// unicast adverts and other groups.
func Open(name string, index int, kind node.Socket) (*Socket, error) {
	family, proto := unix.AF_INET, vrrp.ProtocolNumber
	if kind.IPv6 {
		family = unix.AF_INET6
	}
	if kind.AH {
		proto = unix.IPPROTO_AH
	}
	fail := func(err error) (*Socket, error) {
		return nil, fmt.Errorf("cannot open the VRRP socket (%s) on %s: %w", kind, name, err)
	}
	fd, err := unix.Socket(family, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, proto)
	if err != nil {
		return fail(err)
	}
	p := preparation{fd: fd, dev: name, index: index, kind: kind}
	p.common()
	if kind.IPv6 {
		p.ipv6()
	} else {
		p.ipv4()
	}
	if err := errors.Join(p.errs...); err != nil {
		_ = unix.Close(fd)
		return fail(err)
	}
	s := &Socket{Socket: kind, Interface: name, index: index, fd: fd}
	if kind.Tap {
		if s.tap, err = frame.OpenSocket(name, index, kind); err == nil {
			err = frame.Attach(fd, frame.PassNothing)
		}
		if err != nil {
			_ = s.Close()
			return fail(err)
		}
	}
	return s, nil
}

// preparation sets the options of a new socket.
type preparation struct {
	fd    int
	dev   string
	index int
	kind  node.Socket
	errs  []error
}

func (p *preparation) set(what string, err error) {
	if err != nil {
		p.errs = append(p.errs, fmt.Errorf("%s: %w", what, err))
	}
}

func (p *preparation) option(what string, level, name, value int) {
	p.set(what, unix.SetsockoptInt(p.fd, level, name, value))
}

func (p *preparation) common() {
	p.set("bind to device", unix.BindToDevice(p.fd, p.dev))
	p.set("SO_RCVBUF", frame.GrowBuffer(p.fd))
}

func (p *preparation) ipv4() {
	const ip = unix.IPPROTO_IP
	p.option("IP_MULTICAST_ALL", ip, unix.IP_MULTICAST_ALL, 0)
	p.option("IP_TTL", ip, unix.IP_TTL, vrrp.TTL)
	p.option("IP_TOS", ip, unix.IP_TOS, vrrp.TOS) // also sets the priority, so it comes first
	p.option("SO_PRIORITY", unix.SOL_SOCKET, unix.SO_PRIORITY, 7)
	// No don't-fragment bit, as keepalived sends it.
	p.option("IP_MTU_DISCOVER", ip, unix.IP_MTU_DISCOVER, unix.IP_PMTUDISC_DONT)
	if p.kind.AH { // the ICV covers the header, so we build it
		p.option("IP_HDRINCL", ip, unix.IP_HDRINCL, 1)
	}
	if !p.kind.Group.IsValid() {
		return
	}
	group := &unix.IPMreqn{Multiaddr: p.kind.Group.As4(), Ifindex: int32(p.index)}
	p.option("IP_MULTICAST_TTL", ip, unix.IP_MULTICAST_TTL, vrrp.TTL)
	p.option("IP_MULTICAST_LOOP", ip, unix.IP_MULTICAST_LOOP, 0)
	p.set("IP_MULTICAST_IF", unix.SetsockoptIPMreqn(p.fd, ip, unix.IP_MULTICAST_IF, group))
	p.set("join "+p.kind.Group.String(), unix.SetsockoptIPMreqn(p.fd, ip, unix.IP_ADD_MEMBERSHIP, group))
	p.set("bind to "+p.kind.Group.String(), unix.Bind(p.fd, &unix.SockaddrInet4{Addr: group.Multiaddr}))
}

func (p *preparation) ipv6() {
	const ip = unix.IPPROTO_IPV6
	p.option("IPV6_RECVPKTINFO", ip, unix.IPV6_RECVPKTINFO, 1)
	p.option("IPV6_RECVHOPLIMIT", ip, unix.IPV6_RECVHOPLIMIT, 1)
	p.option("IPV6_UNICAST_HOPS", ip, unix.IPV6_UNICAST_HOPS, vrrp.TTL)
	p.option("IPV6_TCLASS", ip, unix.IPV6_TCLASS, vrrp.TOS)
	p.option("SO_PRIORITY", unix.SOL_SOCKET, unix.SO_PRIORITY, 7)
	if !p.kind.Group.IsValid() {
		return
	}
	group := p.kind.Group.As16()
	p.set("SO_ATTACH_FILTER", frame.Attach(p.fd, frame.PassGroup6(p.kind.Group)))
	p.option("IPV6_MULTICAST_HOPS", ip, unix.IPV6_MULTICAST_HOPS, vrrp.TTL)
	p.option("IPV6_MULTICAST_LOOP", ip, unix.IPV6_MULTICAST_LOOP, 0)
	p.option("IPV6_MULTICAST_IF", ip, unix.IPV6_MULTICAST_IF, p.index)
	p.set("join "+p.kind.Group.String(), unix.SetsockoptIPv6Mreq(p.fd, ip, unix.IPV6_JOIN_GROUP,
		&unix.IPv6Mreq{Multiaddr: group, Interface: uint32(p.index)}))
	p.set("bind to "+p.kind.Group.String(),
		unix.Bind(p.fd, &unix.SockaddrInet6{Addr: group, ZoneId: uint32(p.index)}))
}

// cannotSend starts every error of Send and SendFrom.
const cannotSend = "cannot send an advert "

// Send transmits an advert from p.Src. The kernel refuses a source that the host does not have, but
// priority 0 is sent anyway: losing that address is one reason to send it.
func (s *Socket) Send(p vrrp.Packet) error {
	if priority, ok := p.Priority(); ok && priority == vrrp.PriorityStop {
		s.allowAnySource(1)
		defer s.allowAnySource(0)
	}
	if p.Src.Is6() != s.IPv6 || p.Dst.Is6() != s.IPv6 {
		return fmt.Errorf(cannotSend+"on %s from %s to %s: IPv4 and IPv6 cannot be mixed in one instance",
			s.Interface, p.Src, p.Dst)
	}
	flags := unix.MSG_DONTWAIT // a delayed advert is useless
	if s.Group.IsValid() {
		flags |= unix.MSG_DONTROUTE
	}
	payload := p.Payload
	if s.AH {
		if payload = p.Whole(); payload == nil {
			return fmt.Errorf(cannotSend+"on %s from %s: internal error: the AH packet has no IP header",
				s.Interface, p.Src)
		}
	}
	if p.Src != s.src { // the source rarely changes
		s.setSource(p.Src)
	}
	err := s.setTTL(s.fd, p)
	for again := err == nil; again; again = errors.Is(err, unix.EINTR) {
		err = nowait.SendIP(s.fd, payload, s.oob, p.Dst, s.index, flags)
	}
	if err != nil {
		return fmt.Errorf(cannotSend+"on %s from %s: %w", s.Interface, p.Src, err)
	}
	return nil
}

func (s *Socket) allowAnySource(on int) {
	level, option := unix.IPPROTO_IP, unix.IP_TRANSPARENT
	if s.IPv6 {
		level, option = unix.IPPROTO_IPV6, unix.IPV6_TRANSPARENT
	}
	_ = unix.SetsockoptInt(s.fd, level, option, on) // without it the send fails, and reports that
}

// setSource prepares for sending from src.
func (s *Socket) setSource(src netip.Addr) {
	s.src, s.oob = src, nil
	switch {
	case s.IPv6:
		s.oob = unix.PktInfo6(&unix.Inet6Pktinfo{Ifindex: uint32(s.index), Addr: src.As16()})
	case !s.AH:
		s.oob = unix.PktInfo4(&unix.Inet4Pktinfo{Ifindex: int32(s.index), Spec_dst: src.As4()})
	}
}

// SendFrom transmits an advert from a virtual MAC address. An advert that exceeds the MTU is sent
// normally instead: fragmented, from the interface's MAC address.
func (s *Socket) SendFrom(mac [6]byte, p vrrp.Packet) error {
	if s.tap == nil {
		return fmt.Errorf(cannotSend+"on %s from %s: internal error: no packet socket is open",
			s.Interface, node.MAC(mac))
	}
	err := s.tap.Send(mac, p)
	if errors.Is(err, unix.EMSGSIZE) {
		return s.Send(p)
	}
	if err != nil {
		return fmt.Errorf(cannotSend+"on %s from %s (%s): %w",
			s.Interface, p.Src, node.MAC(mac), err)
	}
	return nil
}

// setTTL applies unicast_ttl per packet, because instances with different values share a socket.
func (s *Socket) setTTL(fd int, p vrrp.Packet) error {
	ttl := int(p.TTL)
	if s.Group.IsValid() || s.AH || ttl == 0 || ttl == s.ttl {
		return nil
	}
	s.ttl = ttl
	if s.IPv6 {
		return unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_UNICAST_HOPS, ttl)
	}
	return unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_TTL, ttl)
}

// receiveBatch limits the packets read at once to about one socket buffer. A flood must neither push
// adverts out of the buffer nor starve the worker.
const receiveBatch = 4096

// listener returns the descriptor that receives packets.
func (s *Socket) listener() int {
	if s.tap != nil {
		return s.tap.FD
	}
	return s.fd
}

// Receive calls each for up to receiveBatch queued packets, without blocking. A packet points into
// buf and is valid only during the call.
func (s *Socket) Receive(buf []byte, each func(vrrp.Packet)) error {
	for range receiveBatch {
		p, ok, err := s.receiveOne(s.listener(), buf)
		switch {
		case errors.Is(err, unix.EAGAIN), errors.Is(err, unix.EINTR):
			return nil
		case err != nil:
			return fmt.Errorf("cannot receive adverts on %s: %w", s.Interface, err)
		case ok:
			each(p)
		}
	}
	return nil
}

// receiveOne reads one packet without blocking. ok is false if it is malformed.
func (s *Socket) receiveOne(fd int, buf []byte) (p vrrp.Packet, ok bool, err error) {
	if s.tap != nil || !s.IPv6 {
		n, _, err := nowait.ReceiveFrom(fd, buf)
		switch {
		case err != nil:
		case s.tap != nil:
			p, ok = frame.Parse(buf[:n], s.IPv6)
		default:
			p, ok = frame.ParseIPv4(buf[:n])
		}
		return p, ok, err
	}
	var oob [128]byte
	n, oobn, _, from, err := unix.Recvmsg(fd, buf, oob[:], unix.MSG_DONTWAIT)
	if err != nil {
		return p, false, err
	}
	p, ok = parseIPv6(buf[:n], oob[:oobn], from)
	return p, ok, nil
}

// Close closes the socket.
func (s *Socket) Close() error {
	var err error
	if s.tap != nil {
		err = unix.Close(s.tap.FD)
	}
	return errors.Join(err, unix.Close(s.fd))
}

// parseIPv6 builds a packet from the payload and control messages of a raw IPv6 socket.
func parseIPv6(b, oob []byte, from unix.Sockaddr) (vrrp.Packet, bool) {
	sa, ok := from.(*unix.SockaddrInet6)
	if !ok {
		return vrrp.Packet{}, false
	}
	p := vrrp.Packet{Src: netip.AddrFrom16(sa.Addr), Payload: b}
	list, err := unix.ParseSocketControlMessage(oob)
	if err != nil {
		return vrrp.Packet{}, false
	}
	for _, m := range list {
		if m.Header.Level != unix.IPPROTO_IPV6 {
			continue
		}
		switch {
		case m.Header.Type == unix.IPV6_HOPLIMIT && len(m.Data) >= 4:
			p.TTL = uint8(binary.NativeEndian.Uint32(m.Data))
		case m.Header.Type == unix.IPV6_PKTINFO && len(m.Data) >= 16:
			p.Dst = netip.AddrFrom16([16]byte(m.Data[:16]))
		}
	}
	return p, p.Dst.IsValid()
}
