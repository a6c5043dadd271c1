package hosttest

import (
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"quorate/internal/base/inetsum"

	"github.com/mdlayher/packet"
	"golang.org/x/sys/unix"
)

// SampleEvery is how often a Sampler asks.
const SampleEvery = 5 * time.Millisecond

// Sampler asks all the time who has an address: everyone by ARP or neighbour solicitation, and each
// station by ping, like clients that know it from before.
type Sampler struct {
	c    *packet.Conn
	self [6]byte

	mu        sync.Mutex
	answers   []Answer
	takeovers []Answer
}

// Answer is one of a station.
type Answer struct {
	From [6]byte
	At   time.Time
}

// Sample asks on an interface of this thread's network namespace, from an address that the stations
// can answer, until Close.
func Sample(device string, from, vip netip.Addr, stations ...[6]byte) (*Sampler, error) {
	on, err := net.InterfaceByName(device)
	if err != nil {
		return nil, fmt.Errorf("sampler: %w", err)
	}
	c, err := packet.Listen(on, packet.Raw, unix.ETH_P_ALL, nil)
	if err != nil {
		return nil, fmt.Errorf("sampler on %s: %w", device, err)
	}
	s := &Sampler{c: c, self: [6]byte(on.HardwareAddr)}
	questions := questions4
	if vip.Is6() {
		questions = questions6
	}
	frames := questions(vip, from, s.self, stations)
	go s.listen(vip)
	go func() {
		for ; ; time.Sleep(SampleEvery) {
			for _, f := range frames {
				if _, err := c.WriteTo(f, &packet.Addr{HardwareAddr: f[:6]}); err != nil {
					return
				}
			}
		}
	}()
	return s, nil
}

// Close ends it.
func (s *Sampler) Close() { _ = s.c.Close() }

func (s *Sampler) listen(vip netip.Addr) {
	buf := make([]byte, 2000)
	for {
		n, _, err := s.c.ReadFrom(buf)
		if err != nil {
			return
		}
		if f := buf[:n]; n >= 42 && answers(f, vip) {
			s.mu.Lock()
			switch a := (Answer{[6]byte(f[6:]), time.Now()}); [6]byte(f) {
			case s.self:
				s.answers = append(s.answers, a)
			case allHosts:
				s.takeovers = append(s.takeovers, a)
			}
			s.mu.Unlock()
		}
	}
}

// allHosts is the MAC address of the group 224.0.0.1.
var allHosts = [6]byte{1, 0, 0x5e, 0, 0, 1}

// Replaced returns when, since an instant, another station first sent the frame that fences the old owner of
// an IPv4 address. That time is in wire order with those of the answers.
func (s *Sampler) Replaced(old [6]byte, since time.Time) (at time.Time, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, a := range s.takeovers {
		if a.From != old && a.At.After(since) {
			return a.At, true
		}
	}
	return at, false
}

// Since returns the answers from an instant on, in order.
func (s *Sampler) Since(at time.Time) []Answer {
	s.mu.Lock()
	defer s.mu.Unlock()
	k, _ := slices.BinarySearchFunc(s.answers, at,
		func(a Answer, at time.Time) int { return a.At.Compare(at) })
	return slices.Clone(s.answers[k:])
}

// Of returns when a station answered since an instant.
func (s *Sampler) Of(mac [6]byte, since time.Time) (list []time.Time) {
	for _, a := range s.Since(since) {
		if a.From == mac {
			list = append(list, a.At)
		}
	}
	return list
}

// answers says whether a frame is an ARP reply, an advertisement or an echo reply of an address.
func answers(f []byte, vip netip.Addr) bool {
	a := vip.AsSlice()
	switch binary.BigEndian.Uint16(f[12:]) {
	case 0x0806:
		return f[21] == 2 && slices.Equal(f[28:32], a)
	case 0x0800:
		return f[23] == 1 && f[34] == 0 && slices.Equal(f[26:30], a)
	case 0x86dd:
		return len(f) >= 78 && f[20] == 58 &&
			(f[54] == 129 && slices.Equal(f[22:38], a) || f[54] == 136 && slices.Equal(f[62:78], a))
	}
	return false
}

func questions4(vip, from netip.Addr, self [6]byte, stations [][6]byte) (frames [][]byte) {
	everyone := []byte{255, 255, 255, 255, 255, 255}
	frames = append(frames, slices.Concat(everyone, self[:], []byte{8, 6, 0, 1, 8, 0, 6, 4, 0, 1}, self[:],
		from.AsSlice(), make([]byte, 6), vip.AsSlice()))
	for _, mac := range stations {
		ip := slices.Concat([]byte{0x45, 0, 0, 28, 0, 0, 0, 0, 64, 1, 0, 0}, from.AsSlice(), vip.AsSlice())
		binary.BigEndian.PutUint16(ip[10:], inetsum.Of(ip))
		echo := []byte{8, 0, 0, 0, 0, 1, 0, 1}
		binary.BigEndian.PutUint16(echo[2:], inetsum.Of(echo))
		frames = append(frames, slices.Concat(mac[:], self[:], []byte{8, 0}, ip, echo))
	}
	return frames
}

func questions6(vip, from netip.Addr, self [6]byte, stations [][6]byte) (frames [][]byte) {
	a := vip.As16()
	frame := func(mac []byte, to netip.Addr, icmp []byte) []byte {
		pseudo := slices.Concat(from.AsSlice(), to.AsSlice(), []byte{0, 0, 0, byte(len(icmp)), 0, 0, 0, 58})
		binary.BigEndian.PutUint16(icmp[2:], inetsum.Of(append(pseudo, icmp...)))
		return slices.Concat(mac, self[:], []byte{0x86, 0xdd, 0x60, 0, 0, 0, 0, byte(len(icmp)), 58, 255},
			from.AsSlice(), to.AsSlice(), icmp)
	}
	group := netip.MustParseAddr("ff02::1:ff00:0").As16()
	copy(group[13:], a[13:])
	frames = append(frames, frame([]byte{0x33, 0x33, 0xff, a[13], a[14], a[15]}, netip.AddrFrom16(group),
		slices.Concat([]byte{135, 0, 0, 0, 0, 0, 0, 0}, a[:], []byte{1, 1}, self[:])))
	for _, mac := range stations {
		frames = append(frames, frame(mac[:], vip, []byte{128, 0, 0, 0, 0, 1, 0, 1}))
	}
	return frames
}
