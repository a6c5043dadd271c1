package releaser

import (
	"encoding/binary"
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"quorate/internal/rules/stranded"
	"quorate/node/host/frame"
	"quorate/node/host/internal/keptaddr"
	"quorate/node/host/internal/neigh"
)

// Offsets in an Ethernet frame with ARP or with a neighbour advertisement.
const (
	offSource, offEtherType                 = 6, 12
	offSenderMAC, offSenderIP               = 22, 28
	offNextHeader, offICMPType, offNDTarget = 20, 54, 62
	longestAnswer                           = offNDTarget + 16
)

const (
	// maxAnswerers limits the MAC addresses that are kept for one address.
	maxAnswerers = 16
	// readBatch is the number of frames between two looks at the clock.
	readBatch = 4096
)

// prober asks for neighbours through packet sockets. The kernel would answer from its cache, and could put a
// VIP into its requests, which draws that VIP's clients to this host.
type prober struct {
	virtual virtualAddrs
	links   map[int]netlink.Link // nil for one without ARP
	ports   map[int]*port        // nil if the socket cannot be opened
	sender  neigh.Sender
	answers map[target][]stranded.MAC // has a key for each expected target
}

// port is an interface with a socket.
type port struct {
	link netlink.Link
	fd   int
	own  []netip.Prefix
}

// target is an address on the segment of a port.
type target struct {
	port *port
	addr netip.Addr
}

func newProber(virtual virtualAddrs) *prober {
	return &prober{virtual: virtual, links: map[int]netlink.Link{}, ports: map[int]*port{}}
}

// close does not wait, because closing a packet socket takes an RCU grace period.
func (p *prober) close() {
	go func() {
		p.sender.Close()
		for _, o := range p.ports {
			if o != nil {
				_ = unix.Close(o.fd)
			}
		}
	}()
}

func (p *prober) isEthernet(index int) bool {
	if _, known := p.links[index]; !known {
		p.links[index] = segmentLink(index)
	}
	return p.links[index] != nil
}

// segmentLink returns the interface through which to ask, or nil. For a virtual MAC address that is the
// parent, because the former owner has the same one.
func segmentLink(index int) netlink.Link {
	link := keptaddr.Port(index)
	if link == nil || !hasARP(link) {
		return nil
	}
	return link
}

// portOf returns nil if this host cannot ask on an interface.
func (p *prober) portOf(index int) *port {
	if !p.isEthernet(index) {
		return nil
	}
	link := p.links[index]
	o, known := p.ports[link.Attrs().Index]
	if !known {
		if fd, err := openAnswers(link.Attrs().Index); err == nil {
			o = &port{link, fd, p.virtual.ownOn(link)}
		}
		p.ports[link.Attrs().Index] = o
	}
	return o
}

// openAnswers binds to all protocols, because a macvlan takes the frames from its own MAC address before a
// socket for one protocol sees them. A tagged frame belongs to a VLAN interface.
func openAnswers(index int) (int, error) {
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return 0, err
	}
	err = errors.Join(frame.Attach(fd, []bpf.Instruction{
		bpf.LoadExtension{Num: bpf.ExtType},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.PACKET_OUTGOING, SkipTrue: 10},
		bpf.LoadExtension{Num: bpf.ExtVLANTagPresent},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: 0, SkipFalse: 8},
		bpf.LoadAbsolute{Off: offEtherType, Size: 2},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.ETH_P_ARP, SkipTrue: 5},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.ETH_P_IPV6, SkipFalse: 5},
		bpf.LoadAbsolute{Off: offNextHeader, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: neigh.ProtocolICMPv6, SkipFalse: 3},
		bpf.LoadAbsolute{Off: offICMPType, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: neigh.NeighbourAdvertisement, SkipFalse: 1},
		bpf.RetConstant{Val: longestAnswer},
		bpf.RetConstant{},
	}), frame.GrowBuffer(fd),
		unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: frame.Htons(unix.ETH_P_ALL), Ifindex: index}))
	if err != nil {
		_ = unix.Close(fd)
	}
	return fd, err
}

func (o *port) isOnLink(a netip.Addr) bool {
	return slices.ContainsFunc(o.own, func(p netip.Prefix) bool { return p.Contains(a) })
}

// expect forgets the answers so far, and keeps those for some targets from now on.
func (p *prober) expect(targets []target) {
	p.answers = map[target][]stranded.MAC{}
	for _, t := range targets {
		p.answers[t] = nil
	}
}

// probe asks without updating a cache entry of a VIP. A frame that cannot be sent is lost, like any other.
func (p *prober) probe(t target) {
	a := t.port.link.Attrs()
	key := neigh.Address{Dev: a.Name, Addr: t.addr}
	_ = p.sender.Probe(neigh.Target{Key: key, Index: a.Index, MAC: macOf(t.port.link)})
}

// request asks as the kernel does, but from an address that is no VIP. If this host has none in an IPv4
// target's network, it asks in both ways, because routers differ in which one they answer.
func (p *prober) request(t target) {
	var from netip.Addr
	for _, own := range t.port.own { // the last one of IPv6 is link-local
		if own.Addr().Is4() == t.addr.Is4() {
			if from = own.Addr(); own.Contains(t.addr) {
				break
			}
		}
	}
	if !from.IsValid() || t.addr.Is4() && !t.port.isOnLink(t.addr) {
		p.probe(t)
	}
	build, a := neigh.RequestAt, t.port.link.Attrs()
	if t.addr.Is6() {
		build = neigh.SolicitationAt
	}
	if from.IsValid() {
		if request, err := build([6]byte{}, a.HardwareAddr, from, t.addr); err == nil {
			_ = neigh.SendFrame(t.port.fd, a.Index, request, 0)
		}
	}
	p.read(t.port) // the answers to thousands of requests would overflow the socket
}

// listen reads answers for some time, or until done. It also finds those that arrived while this process was
// stalled.
func (p *prober) listen(d time.Duration, done func() bool) {
	for end := time.Now().Add(d); ; {
		var fds []unix.PollFd
		left := time.Until(end)
		for _, o := range p.ports {
			if o != nil {
				p.read(o)
				fds = append(fds, unix.PollFd{Fd: int32(o.fd), Events: unix.POLLIN})
			}
		}
		if done() || left <= 0 {
			return
		}
		timeout := unix.NsecToTimespec(int64(left))
		_, _ = unix.Ppoll(fds, &timeout, nil) // after a signal, the loop goes on
	}
}

func (p *prober) read(o *port) {
	var buf [longestAnswer]byte
	for range readBatch {
		n, err := unix.Read(o.fd, buf[:])
		if err != nil {
			return
		}
		addr, mac := senderOf(buf[:n])
		t := target{o, addr}
		macs, expected := p.answers[t]
		isNew := mac != macOf(o.link) && !slices.Contains(macs, mac)
		if expected && isNew && len(macs) < maxAnswerers {
			p.answers[t] = append(macs, mac)
		}
	}
}

// senderOf returns the address that a frame of the filter claims, or the zero value.
func senderOf(f []byte) (netip.Addr, stranded.MAC) {
	switch {
	case len(f) < offSenderIP+4:
	case binary.BigEndian.Uint16(f[offEtherType:]) == unix.ETH_P_ARP:
		return netip.AddrFrom4([4]byte(f[offSenderIP:])), stranded.MAC(f[offSenderMAC:])
	case len(f) == longestAnswer:
		return netip.AddrFrom16([16]byte(f[offNDTarget:])), stranded.MAC(f[offSource:])
	}
	return netip.Addr{}, stranded.MAC{}
}
