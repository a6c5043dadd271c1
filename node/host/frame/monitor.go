package frame

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"quorate/config"
	"quorate/internal/base/nowait"
	"quorate/node"
	"quorate/node/host/clock"
	"quorate/node/host/internal/neigh"
	"quorate/vrrp"
)

// Monitor listens to everything about virtual addresses that comes in on an interface, with the
// Ethernet addresses that the VRRP socket does not tell: adverts of every virtual router (protocols
// 112 and 51), ARP and neighbour advertisements that claim an address of ours, frames of our own
// that come back. It decides nothing.
type Monitor struct {
	name  string
	index int
	MAC   [6]byte
	vips  *atomic.Pointer[map[netip.Addr]bool]
	out   func(any)
	f     *os.File
	rc    syscall.RawConn
	epoll *nowait.Epoll
	ended atomic.Bool

	heard  map[heardKey]*heardSender
	owed   []*heardSender // those of heard that tell has to look at
	claims map[claimKey]time.Duration
	cards  Cards
	looped time.Duration
	now    time.Duration // when the frames being looked at were taken
	count  int           // adverts since counted
	since  time.Duration // of count
	again  atomic.Bool   // see Again
	sample atomic.Bool   // the kernel hands over one advert in sampleOne only
}

type heardKey struct {
	src  netip.Addr
	vrid uint8
}

type heardSender struct {
	node.Heard
	told  time.Duration
	pause time.Duration // until it is told again, growing from heardSoon to node.HeardEvery
	owed  bool
}

// heardSoon is the first pause: what a new owner still hears, but does not get, is to be known
// soon.
const heardSoon = time.Second

type claimKey struct {
	addr netip.Addr
	mac  [6]byte
	what string // an announcement is no answer
}

const (
	monitorPause = 20 * time.Millisecond // between two looks: many packets cost one wake-up
	// the same where a sample is all that comes; a claim is answered after 200 ms anyway
	samplePause = 80 * time.Millisecond
	claimPause  = 200 * time.Millisecond // between two claims of the same by the same
	monitorRows = 1024                   // of each table; forged senders must not grow it
	// adverts a second; beyond, a sample tells who is there just as well
	sampleAbove = 100
	sampleMask  = 15 // one in sixteen
	filterVIPs  = 64 // addresses the kernel compares; with more it hands over all ARP
)

// VirtualAddresses are those whose claims are of interest.
func VirtualAddresses(c *config.Config) *map[netip.Addr]bool {
	set := map[netip.Addr]bool{}
	for _, a := range node.Floating(c) {
		set[a] = true
	}
	return &set
}

// OpenMonitor starts to listen on an Ethernet interface.
func OpenMonitor(name string, index int, mac [6]byte, vips *atomic.Pointer[map[netip.Addr]bool],
	out func(any)) (*Monitor, error) {
	fail := func(err error) (*Monitor, error) {
		return nil, fmt.Errorf("cannot monitor VRRP, ARP and NDP traffic on %s: %w", name, err)
	}
	// 0: nothing until bound. Without SOCK_NONBLOCK it stays out of Go's poller; all calls have
	// MSG_DONTWAIT.
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return fail(err)
	}
	m := &Monitor{name: name, index: index, MAC: mac, vips: vips, out: out,
		f:     os.NewFile(uintptr(fd), "monitor-"+name),
		heard: map[heardKey]*heardSender{}, claims: map[claimKey]time.Duration{}}
	if m.rc, err = m.f.SyscallConn(); err == nil {
		m.epoll, err = nowait.NewEpoll()
	}
	if err != nil {
		_ = m.f.Close()
		return fail(err)
	}
	skipOutgoing(fd)
	err = errors.Join(
		m.Refilter(),
		unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF, 1<<20),
		unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: Htons(unix.ETH_P_ALL), Ifindex: index}),
		m.epoll.Arm(unix.EPOLL_CTL_ADD, fd),
	)
	var pause *clock.Alarm
	if err == nil {
		pause, err = clock.NewAlarm()
	}
	if err != nil {
		_ = m.Close()
		return fail(err)
	}
	go m.run(pause)
	return m, nil
}

// control calls f with the socket, unless it is closed.
func (m *Monitor) control(f func(fd int) error) (err error) {
	closed := m.rc.Control(func(fd uintptr) { err = f(int(fd)) })
	return errors.Join(closed, err)
}

// EtherType returns the type of the frames that carry packets from or to an address.
func EtherType(a netip.Addr) uint16 {
	if a.Is4() {
		return unix.ETH_P_IP
	}
	return unix.ETH_P_IPV6
}

// Htons is a number in the order of the network.
func Htons(v uint16) uint16 { return v<<8 | v>>8 }

// Refilter takes the present virtual addresses into the kernel's filter.
func (m *Monitor) Refilter() error {
	return m.control(func(fd int) error { return Attach(fd, monitorFilter(m.MAC, *m.vips.Load(), m.sample.Load())) })
}

// Again has everybody who is still heard told anew.
func (m *Monitor) Again() { m.again.Store(true) }

// Send transmits an advert to one host.
func (m *Monitor) Send(to [6]byte, p vrrp.Packet) error {
	return m.control(func(fd int) error { return transmit(fd, m.index, to, m.MAC, p) })
}

// Close ends it.
func (m *Monitor) Close() error {
	m.ended.Store(true)
	return errors.Join(m.epoll.Close(), m.f.Close())
}

// monitorFilter passes incoming VRRP over IPv4 and IPv6, neighbour advertisements, and ARP from a
// virtual address. Of the replies to this host it passes only those to a probe, which has no sender
// address: the others answer the kernel's own requests. A tagged frame belongs to a VLAN
// interface, although the tap of the one below sees it too.
func monitorFilter(mac [6]byte, vips map[netip.Addr]bool, sample bool) []bpf.Instruction {
	const (
		arp, ip4, ip6 = unix.ETH_P_ARP, unix.ETH_P_IP, unix.ETH_P_IPV6
		all           = 1 << 16
	)
	mask := uint32(0)
	if sample {
		mask = sampleMask
	}
	prog := []bpf.Instruction{
		bpf.LoadExtension{Num: bpf.ExtProto}, // every forwarded packet comes here, so TCP and UDP leave first
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: ip4, SkipTrue: 3},
		bpf.LoadAbsolute{Off: 23, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpGreaterThan, Val: unix.IPPROTO_UDP, SkipTrue: 5},
		bpf.RetConstant{Val: 0},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: ip6, SkipTrue: 3},
		bpf.LoadAbsolute{Off: 20, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpGreaterThan, Val: unix.IPPROTO_UDP, SkipTrue: 1},
		bpf.RetConstant{Val: 0},
		bpf.LoadExtension{Num: bpf.ExtType},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: unix.PACKET_OUTGOING, SkipTrue: 1},
		bpf.RetConstant{Val: 0},
		bpf.LoadExtension{Num: bpf.ExtVLANTagPresent},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: 0, SkipTrue: 1},
		bpf.RetConstant{Val: 0},
		bpf.LoadAbsolute{Off: 12, Size: 2},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: ip4, SkipTrue: 7},
		bpf.LoadAbsolute{Off: 23, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: vrrp.ProtocolNumber, SkipTrue: 1},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: unix.IPPROTO_AH, SkipTrue: 3},
		bpf.LoadExtension{Num: bpf.ExtRand},
		bpf.JumpIf{Cond: bpf.JumpBitsSet, Val: mask, SkipTrue: 1},
		bpf.RetConstant{Val: all},
		bpf.RetConstant{Val: 0},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: ip6, SkipTrue: 7},
		bpf.LoadAbsolute{Off: 20, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: vrrp.ProtocolNumber, SkipTrue: 3},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: neigh.ProtocolICMPv6, SkipTrue: 3},
		bpf.LoadAbsolute{Off: 54, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: neigh.NeighbourAdvertisement, SkipTrue: 1},
		bpf.RetConstant{Val: all},
		bpf.RetConstant{Val: 0},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: arp, SkipTrue: 1},
		bpf.RetConstant{Val: 0},
		bpf.LoadAbsolute{Off: 20, Size: 2}, // operation
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: 2, SkipTrue: 7},
		bpf.LoadAbsolute{Off: 32, Size: 4}, // to whom
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: binary.BigEndian.Uint32(mac[:]), SkipTrue: 5},
		bpf.LoadAbsolute{Off: 36, Size: 2},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: uint32(binary.BigEndian.Uint16(mac[4:])), SkipTrue: 3},
		bpf.LoadAbsolute{Off: 38, Size: 4},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: 0, SkipTrue: 1},
		bpf.RetConstant{Val: 0},
	}
	var list []netip.Addr
	for a := range vips {
		if a.Is4() {
			list = append(list, a)
		}
	}
	if len(list) > filterVIPs {
		return append(prog, bpf.RetConstant{Val: all})
	}
	prog = append(prog, bpf.LoadAbsolute{Off: 28, Size: 4})
	for k, a := range list {
		b := a.As4()
		prog = append(prog, bpf.JumpIf{Cond: bpf.JumpEqual, Val: binary.BigEndian.Uint32(b[:]),
			SkipTrue: uint8(len(list) - k)})
	}
	return append(prog, bpf.RetConstant{Val: 0}, bpf.RetConstant{Val: all})
}

func (m *Monitor) run(pause *clock.Alarm) {
	defer pause.Close()
	buf := make([]byte, 9<<10)
	var events [1]unix.EpollEvent
	for !m.ended.Load() {
		var n int
		var rerr error
		err := m.control(func(fd int) error { return m.epoll.Arm(unix.EPOLL_CTL_MOD, fd) })
		if err == nil {
			_, err = m.epoll.Wait(events[:])
		}
		before := m.now
		m.now = clock.Instant()
		for err == nil && rerr == nil { // all that is there
			err = m.rc.Control(func(fd uintptr) { n, _, rerr = nowait.ReceiveFrom(int(fd), buf) })
			if err == nil && rerr == nil {
				m.frame(buf[:n])
			}
		}
		if m.ended.Load() || err != nil {
			return
		}
		if rerr != nil && !errors.Is(rerr, unix.EAGAIN) && !errors.Is(rerr, unix.EINTR) &&
			!errors.Is(rerr, unix.ENETDOWN) {
			time.Sleep(time.Second) // an interface that goes away is closed by the event loop
		}
		m.tell()
		rest := monitorPause
		if m.sample.Load() {
			rest = samplePause
		}
		if m.now-before <= 2*rest { // after a single packet the pause would only be another wake-up
			pause.Sleep(rest)
		}
	}
}

// tell hands over what is new.
func (m *Monitor) tell() {
	now := clock.Instant()
	if d := now - m.since; d >= time.Second {
		rate := float64(m.count) / d.Seconds()
		if m.sample.Load() {
			rate *= sampleMask + 1
		}
		m.count, m.since = 0, now
		if many := rate > sampleAbove; many != m.sample.Load() && (many || rate < sampleAbove/2) &&
			m.rc != nil {
			m.sample.Store(many)
			_ = m.Refilter() // as it was: it only costs more
		}
	}
	for _, s := range m.owed {
		if s.owed {
			m.pass(s)
		}
	}
	m.owed = m.owed[:0]
	if len(m.heard) > monitorRows {
		m.heard = map[heardKey]*heardSender{}
	}
	if len(m.claims) > monitorRows {
		m.claims = map[claimKey]time.Duration{}
	}
}

// pass tells of a sender.
func (m *Monitor) pass(s *heardSender) {
	s.owed, s.told, s.pause = false, m.now, min(max(2*s.pause, heardSoon), node.HeardEvery)
	m.out(s.Heard)
	s.Packets = 0
}

// frame takes one frame with its Ethernet header. Whatever it contains, nothing worse than a row
// comes of it.
func (m *Monitor) frame(f []byte) {
	if len(f) < 14 {
		return
	}
	src := [6]byte(f[6:12])
	if src == m.MAC {
		if now := clock.Instant(); now-m.looped > time.Second {
			m.looped = now
			m.out(node.Looped{Interface: m.name, MAC: src})
		}
		return
	}
	body := f[14:]
	switch binary.BigEndian.Uint16(f[12:]) {
	case unix.ETH_P_ARP:
		m.arp(body)
	case unix.ETH_P_IP:
		if p, ok := ParseIPv4(body); ok {
			m.protocol(src, p.Src, p.Dst, body[9], p.Payload)
		}
	case unix.ETH_P_IPV6:
		m.ipv6(src, body)
	}
}

func (m *Monitor) arp(b []byte) {
	if len(b) < 28 || binary.BigEndian.Uint16(b) != 1 || binary.BigEndian.Uint16(b[2:]) != unix.ETH_P_IP ||
		b[4] != 6 || b[5] != 4 {
		return
	}
	what := "ARP request"
	if binary.BigEndian.Uint16(b[6:]) == 2 {
		what = "ARP reply"
	}
	m.claim(netip.AddrFrom4([4]byte(b[14:18])), [6]byte(b[8:14]), what)
}

func (m *Monitor) claim(addr netip.Addr, mac [6]byte, what string) {
	if !(*m.vips.Load())[addr] || mac == m.MAC {
		return
	}
	now, key := clock.Instant(), claimKey{addr, mac, what}
	if last, known := m.claims[key]; known && now-last < claimPause {
		return
	}
	m.claims[key] = now
	if m.cards.Own(mac, now) {
		return
	}
	m.out(node.Claimed{Interface: m.name, Addr: addr, MAC: mac, What: what})
}

func (m *Monitor) ipv6(mac [6]byte, b []byte) {
	if len(b) < 40 || b[0]>>4 != 6 {
		return
	}
	size := int(binary.BigEndian.Uint16(b[4:]))
	if size > len(b)-40 {
		return
	}
	src, dst, payload := netip.AddrFrom16([16]byte(b[8:24])), netip.AddrFrom16([16]byte(b[24:40])),
		b[40:40+size]
	if b[6] == neigh.ProtocolICMPv6 && len(payload) >= 24 &&
		payload[0] == neigh.NeighbourAdvertisement && b[7] == 255 {
		what := "neighbour advertisement"
		if !dst.IsMulticast() {
			what = "ND reply"
		}
		m.claim(netip.AddrFrom16([16]byte(payload[8:24])), mac, what)
		return
	}
	m.protocol(mac, src, dst, b[6], payload)
}

// protocol takes an IP payload.
func (m *Monitor) protocol(mac [6]byte, src, dst netip.Addr, proto byte, payload []byte) {
	auth := vrrp.AuthNone
	if proto == unix.IPPROTO_AH {
		var h vrrp.AH
		var err error
		if payload, err = h.Decode(payload); err != nil {
			return
		}
		auth = vrrp.AuthAH
	} else if proto != vrrp.ProtocolNumber {
		return
	}
	var a vrrp.Advert
	if a.Decode(payload, src, dst) != nil {
		return // the instance it is for counts it
	}
	if auth == vrrp.AuthNone {
		auth = a.AuthType
	}
	m.count++
	if m.again.Swap(false) {
		for _, s := range m.heard {
			s.pause = 0
		}
	}
	h := node.Heard{Interface: m.name, MAC: mac, Src: src, Dst: dst, VRID: a.VRID, Version: a.Version,
		Priority: a.Priority,
		Interval: a.Interval, Auth: auth, VIPs: a.Addrs}
	key := heardKey{src, a.VRID}
	s := m.heard[key]
	if s == nil {
		s = &heardSender{owed: true}
		m.heard[key], m.owed = s, append(m.owed, s)
	}
	same := s.MAC == h.MAC && s.Dst == h.Dst && s.Version == h.Version && s.Priority == h.Priority &&
		s.Interval == h.Interval &&
		s.Auth == h.Auth && slices.Equal(s.VIPs, h.VIPs)
	if !s.owed && (!same || m.now-s.told >= s.pause) {
		s.owed, m.owed = true, append(m.owed, s)
	}
	h.Packets = s.Packets + 1
	s.Heard = h
	if s.told == 0 { // who it is comes before the addresses that it claims
		m.pass(s)
	}
}
