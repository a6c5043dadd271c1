package beside

import (
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"quorate/node"
	"quorate/node/host/clock"
	"quorate/node/host/frame"
	"quorate/node/host/proc"
	"quorate/vrrp"
)

// Tap sees the adverts that leave an interface and tells of those that this process did not
// send: another program of the host, a keepalived for instance, is owner as well, or ends. It is
// open only while there is one.
//
// Nothing in a frame says who sent it, and two owners with one configuration send the same bytes.
// So the worker announces what it sends; whatever leaves beyond that is the other's.
type Tap struct {
	name string
	f    *os.File
	out  func(any)

	mu   sync.Mutex
	ours map[advertID][]time.Duration // when those were sent that have not been seen
}

type advertID struct {
	vrid, priority uint8
	to             netip.Addr // an advert for a dead unicast peer never leaves, and must not stand for another
}

const (
	keep = 3 * time.Second // an advert that has not been seen by then was dropped on its way
	most = 64              // of one kind
)

func Open(name string, index int, out func(any)) (*Tap, error) {
	fail := func(err error) (*Tap, error) {
		return nil, fmt.Errorf("cannot monitor adverts from other programs on %s: %w", name, err)
	}
	// 0: nothing until bound
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return fail(err)
	}
	if err := errors.Join(frame.Attach(fd, filter),
		unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: frame.Htons(unix.ETH_P_ALL),
			Ifindex: index})); err != nil {
		_ = unix.Close(fd)
		return fail(err)
	}
	t := &Tap{name: name, f: os.NewFile(uintptr(fd), "adverts on "+name), out: out,
		ours: map[advertID][]time.Duration{}}
	go t.run()
	return t, nil
}

// filter passes VRRP, with or without an authentication header, on its way out.
var filter = []bpf.Instruction{
	bpf.LoadExtension{Num: bpf.ExtType},
	bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: unix.PACKET_OUTGOING, SkipTrue: 9},
	bpf.LoadAbsolute{Off: 12, Size: 2},
	bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: unix.ETH_P_IP, SkipTrue: 3},
	bpf.LoadAbsolute{Off: 23, Size: 1},
	bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.IPPROTO_AH, SkipTrue: 4},
	bpf.Jump{Skip: 2},
	bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: unix.ETH_P_IPV6, SkipTrue: 3},
	bpf.LoadAbsolute{Off: 20, Size: 1},
	bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: vrrp.ProtocolNumber, SkipTrue: 1},
	bpf.RetConstant{Val: 1 << 16},
	bpf.RetConstant{Val: 0},
}

// Sending comes before an advert of this process is sent; Unsent after the kernel has refused it.
func (t *Tap) Sending(p vrrp.Packet) {
	id, ok := idOf(p)
	if !ok {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if list := t.ours[id]; len(list) < most {
		t.ours[id] = append(list, clock.Instant())
	}
}

func (t *Tap) Unsent(p vrrp.Packet) {
	if id, ok := idOf(p); ok {
		t.mine(id)
	}
}

func idOf(p vrrp.Packet) (id advertID, ok bool) {
	vrid, _, ok := p.VRID()
	priority, _ := p.Priority()
	return advertID{vrid, priority, p.Dst.WithZone("")}, ok
}

// mine says whether an advert that leaves is one of this process, each of which counts once.
func (t *Tap) mine(id advertID) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	list := t.ours[id]
	for len(list) > 0 && clock.Instant()-list[0] > keep {
		list = list[1:]
	}
	found := len(list) > 0
	if found {
		list = list[1:]
	}
	if t.ours[id] = list; len(list) == 0 {
		delete(t.ours, id)
	}
	return found
}

func (t *Tap) run() {
	buf := make([]byte, 9<<10)
	for {
		n, err := t.f.Read(buf)
		switch {
		case errors.Is(err, os.ErrClosed):
			return
		case err != nil:
			time.Sleep(100 * time.Millisecond) // the interface is down
			continue
		}
		if ev, ok := t.frame(buf[:n]); ok {
			t.out(ev)
		}
	}
}

func (t *Tap) frame(f []byte) (ev node.OwnHostAdvert, ok bool) {
	if len(f) < 14 {
		return ev, false
	}
	p, ok := frame.Parse(slices.Clone(f), f[12] == 0x86)
	if !ok {
		return ev, false
	}
	id, ok := idOf(p)
	if !ok || t.mine(id) {
		return ev, false
	}
	ev = node.OwnHostAdvert{Interface: t.name, VRID: id.vrid, IPv6: p.Src.Is6(), Priority: id.priority,
		Packet: p, MAC: [6]byte(f[6:])}
	if p.Proto == vrrp.ProtocolAH {
		ev.Sequence = binary.BigEndian.Uint32(p.Payload[8:]) // RFC 4302 2
		p.Payload = p.Payload[vrrp.AHLen:]
	}
	var a vrrp.Advert
	if a.Decode(p.Payload, p.Src, p.Dst) == nil { // else the addresses are not known
		ev.Interval, ev.VIPs = a.Interval, a.Addrs
	}
	return ev, true
}

// Close is no end of reading at once; what comes after is not told.
func (t *Tap) Close() { _ = t.f.Close() }

// Owners are the virtual routers that other programs of this host own, by their adverts. A
// process that sends none itself asks it.
type Owners struct {
	taps []*Tap
	mu   sync.Mutex
	last map[router]node.OwnHostAdvert
	at   map[router]time.Duration
	// Until known there is another program, which has had no time to advertise.
	known time.Duration
}

// listen is for an advert of another program, with an advert_int of a second.
const listen = 1200 * time.Millisecond

type router struct {
	iface string
	vrid  int
	ipv6  bool
}

// OpenOwners listens where something is held.
func OpenOwners(held []node.Held, log *slog.Logger) *Owners {
	b := &Owners{last: map[router]node.OwnHostAdvert{}, at: map[router]time.Duration{}}
	seen := map[string]bool{}
	for _, h := range held {
		if h.Static || seen[h.Interface] {
			continue
		}
		seen[h.Interface] = true
		i, err := net.InterfaceByName(h.Interface)
		if err != nil {
			continue // nobody advertises there
		}
		t, err := Open(i.Name, i.Index, b.take)
		if err != nil {
			log.Warn("cannot detect whether another program on this host holds the same VIPs", "error", err)
			continue
		}
		b.taps = append(b.taps, t)
	}
	if len(b.taps) > 0 && proc.FindOthers() != "" {
		b.known = clock.Instant() + listen
	}
	return b
}

// Wait ends when it is known who owns what.
func (b *Owners) Wait() { time.Sleep(b.known - clock.Instant()) }

func (b *Owners) take(v any) {
	ev, ok := v.(node.OwnHostAdvert)
	if !ok {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	key := router{ev.Interface, int(ev.VRID), ev.IPv6}
	b.last[key], b.at[key] = ev, clock.Instant()
}

// Owns says whether one of them is owner, or may be, of the virtual router for which something is
// held.
func (b *Owners) Owns(h node.Held) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	key := router{h.Interface, h.VRID, h.IPv6}
	ev, heard := b.last[key]
	if !heard {
		return clock.Instant() < b.known
	}
	return ev.Priority > 0 && clock.Instant()-b.at[key] < node.BesideGrace(ev.Interval)
}

func (b *Owners) Close() {
	for _, t := range b.taps {
		t.Close()
	}
}
