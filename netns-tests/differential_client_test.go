package netnstests

import (
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mdlayher/packet"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"quorate/internal/harness/lab"
)

const (
	pingInterval = 10 * time.Millisecond
	// pingTimeout makes a ping count as lost if it waited long in the client's ARP queue.
	pingTimeout = 200 * time.Millisecond
	// The connections take turns. A single one would back off after a lost segment and miss a move.
	heldConns = 16
	heldTurn  = 100 * time.Millisecond
)

// echo is one ping.
type echo struct {
	sent     time.Time
	answered bool
}

// vipClient pings the VIP and holds TCP connections to it, through its kernel's neighbour cache.
type vipClient struct {
	stop   func()
	echoes []echo // complete once stop has returned
	conns  lab.Conns
}

func startClient(g *group) *vipClient {
	c := &vipClient{}
	host := g.lab.Host("client")
	ctx, cancel := context.WithCancel(g.ctx)
	var pinging sync.WaitGroup
	c.stop = func() { cancel(); pinging.Wait() }
	if !g.setup.virtualServer || g.setup.ipvs {
		var err error
		c.conns, err = g.clientOf(netip.AddrPortFrom(g.vip, 80)).OpenMany(ctx, heldConns)
		g.must(err)
		g.Cleanup(c.conns.Close)
		for i, h := range c.conns {
			time.AfterFunc(time.Duration(i)*heldTurn, func() { h.Keep(ctx, heldConns*heldTurn) })
		}
	}
	family, protocol, request, reply := unix.AF_INET, unix.IPPROTO_ICMP, byte(8), byte(0)
	var to unix.Sockaddr
	if g.vip.Is4() {
		to = &unix.SockaddrInet4{Addr: g.vip.As4()}
	} else {
		family, protocol, request, reply = unix.AF_INET6, unix.IPPROTO_ICMPV6, 128, 129
		to = &unix.SockaddrInet6{Addr: g.vip.As16()}
	}
	var fd int
	g.must(host.Do(func() (err error) {
		fd, err = unix.Socket(family, unix.SOCK_RAW|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, protocol)
		return err
	}))
	pinging.Go(func() {
		defer unix.Close(fd)
		buf := make([]byte, 256)
		for ctx.Err() == nil {
			// Ticks are aligned, so that all clients share their wake-ups.
			time.Sleep(time.Until(time.Now().Truncate(pingInterval).Add(pingInterval)))
			seq := uint16(len(c.echoes))
			message := []byte{request, 0, 0, 0, 0, 0, byte(seq >> 8), byte(seq)}
			sum := uint32(request)<<8 + uint32(seq)
			binary.BigEndian.PutUint16(message[2:], ^uint16(sum+sum>>16))
			c.echoes = append(c.echoes, echo{sent: time.Now()})
			_ = unix.Sendto(fd, message, 0, to) // a ping that cannot be sent is lost
			for {
				n, err := unix.Read(fd, buf)
				if err != nil {
					break
				}
				if answer := buf[max(0, n-len(message)):n]; len(answer) == len(message) && answer[0] == reply {
					// Age is counted in pings, so a pause of the client does not age them.
					age := int(seq - binary.BigEndian.Uint16(answer[6:]))
					if age < len(c.echoes) && age <= int(pingTimeout/pingInterval) {
						c.echoes[len(c.echoes)-1-age].answered = true
					}
				}
			}
		}
	})
	time.Sleep(pingTimeout)
	return c
}

// measure stops the client and records what it lost between two instants.
func (c *vipClient) measure(o *outcome, from, to time.Time) {
	time.Sleep(pingTimeout)
	c.stop()
	o.lost, o.unsent, o.noise = pingLoss(c.echoes, from, to)
	_, o.broken = c.conns.Ask()
}

// pingLoss counts only pings that were sent. unsent is the time that the client skipped next to
// lost pings, and delay is the longest time that it skipped anywhere.
func pingLoss(echoes []echo, from, to time.Time) (lost, unsent, delay time.Duration) {
	for i := 1; i < len(echoes); i++ {
		e, previous := echoes[i], echoes[i-1]
		if e.sent.Before(from) || e.sent.After(to) {
			continue
		}
		skipped := e.sent.Sub(previous.sent) - pingInterval
		delay = max(delay, skipped)
		if !e.answered {
			lost += pingInterval
		}
		if !e.answered || !previous.answered {
			unsent += skipped
		}
	}
	return lost, max(0, unsent), delay
}

func TestPingLoss(t *testing.T) {
	var echoes []echo
	start := time.Unix(0, 0)
	for _, ms := range []time.Duration{0, 10, 1010, 1020, 1030, 1100, 1110} {
		echoes = append(echoes, echo{start.Add(ms * time.Millisecond), ms != 1030 && ms != 1100})
	}
	lost, unsent, delay := pingLoss(echoes, start, start.Add(time.Minute))
	if lost != 20*time.Millisecond || unsent != 60*time.Millisecond || delay != 990*time.Millisecond {
		t.Errorf("lost %v, unsent %v, delay %v; want 20ms, 60ms, 990ms", lost, unsent, delay)
	}
}

type frameKind string

const (
	advertFrame    frameKind = "advert"
	resignFrame    frameKind = "advert with priority 0"
	announceFrame  frameKind = "announcement"
	neighbourFrame frameKind = "ARP or ND"
)

// seenFrame is a control frame that a director sent.
type seenFrame struct {
	at   time.Time
	from string
	kind frameKind
}

// segmentTap records the VRRP, ARP and ND frames that enter a group's switch.
type segmentTap struct {
	g    *group
	conn *packet.Conn

	mu       sync.Mutex
	frames   []seenFrame
	bindings map[netip.Addr][]byte // MAC addresses learned from ARP
	proxy    bool                  // answer ARP requests from bindings, as EVPN switches do
}

// controlFrames accepts ARP, VRRP, and ICMPv6 from type 135 up.
var controlFrames = []bpf.Instruction{
	bpf.LoadAbsolute{Off: 12, Size: 2},
	bpf.JumpIf{Val: unix.ETH_P_ARP, SkipTrue: 8},
	bpf.JumpIf{Val: unix.ETH_P_IP, SkipFalse: 2},
	bpf.LoadAbsolute{Off: 23, Size: 1},
	bpf.JumpIf{Val: 112, SkipTrue: 5, SkipFalse: 6},
	bpf.LoadAbsolute{Off: 20, Size: 1},
	bpf.JumpIf{Val: 112, SkipTrue: 3},
	bpf.JumpIf{Val: unix.IPPROTO_ICMPV6, SkipFalse: 3},
	bpf.LoadAbsolute{Off: 54, Size: 1},
	bpf.JumpIf{Cond: bpf.JumpGreaterOrEqual, Val: 135, SkipFalse: 1},
	bpf.RetConstant{Val: 128},
	bpf.RetConstant{Val: 0},
}

func newSegmentTap(g *group) *segmentTap {
	s := &segmentTap{g: g, bindings: map[netip.Addr][]byte{}}
	filter, err := bpf.Assemble(controlFrames)
	g.must(err)
	g.must(g.lab.Switch().Do(func() error {
		bridge, err := net.InterfaceByName("lan")
		if err != nil {
			return err
		}
		if s.conn, err = packet.Listen(bridge, packet.Raw, unix.ETH_P_ALL, &packet.Config{Filter: filter}); err != nil {
			return err
		}
		return s.conn.SetPromiscuous(true)
	}))
	g.Cleanup(func() { _ = s.conn.Close() })
	go func() {
		for {
			frame := make([]byte, 128)
			if _, _, err := s.conn.ReadFrom(frame); err != nil {
				return
			}
			s.record(frame)
		}
	}()
	return s
}

func (s *segmentTap) record(frame []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	seen := seenFrame{time.Now(), s.g.hostOf(frame[6:12]), neighbourFrame}
	var vrrp []byte
	switch body := frame[14:]; binary.BigEndian.Uint16(frame[12:]) {
	case unix.ETH_P_ARP:
		sender, target := netip.AddrFrom4([4]byte(body[14:])), netip.AddrFrom4([4]byte(body[24:]))
		s.bindings[sender] = body[8:14]
		if sender == s.g.vip && target == sender {
			seen.kind = announceFrame
		}
		if mac := s.bindings[target]; s.proxy && body[7] == 1 && sender != target && mac != nil {
			reply := slices.Concat(frame[6:12], []byte{2, 0, 0, 0, 0, 1}, frame[12:21], []byte{2}, mac,
				body[24:28], body[8:18])
			_, _ = s.conn.WriteTo(reply, &packet.Addr{HardwareAddr: frame[6:12]})
		}
	case unix.ETH_P_IP:
		vrrp = body[20:]
	case unix.ETH_P_IPV6:
		switch {
		case body[6] == 112:
			vrrp = body[40:]
		case body[40] == 136 && body[24] == 0xff && netip.AddrFrom16([16]byte(body[48:])) == s.g.vip:
			seen.kind = announceFrame
		}
	}
	if vrrp != nil {
		if seen.kind = advertFrame; vrrp[2] == 0 {
			seen.kind = resignFrame
		}
	}
	if slices.Contains(s.g.directors, seen.from) {
		s.frames = append(s.frames, seen)
	}
}

func (s *segmentTap) answerARP() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.proxy = true
}

// nextAdvert predicts a director's next advert from its last three. The tap can only see an advert
// late, so the earliest prediction is the best.
func (s *segmentTap) nextAdvert(host string) (next time.Time) {
	s.g.eventually(5*time.Second, fmt.Sprintf("%v: adverts from %s", s.g.contender, host), func() string {
		s.mu.Lock()
		defer s.mu.Unlock()
		var seen []time.Time
		for _, f := range s.frames {
			if f.from == host && f.kind == advertFrame && time.Since(f.at) < 3*advertInt {
				seen = append(seen, f.at)
			}
		}
		if len(seen) == 0 {
			return "none"
		}
		last := seen[len(seen)-1].Add(advertInt)
		next = last
		for _, at := range seen {
			if p := at.Add(last.Sub(at).Round(advertInt)); p.Before(next) {
				next = p
			}
		}
		if next.Before(time.Now()) {
			return "the next one is overdue"
		}
		return ""
	})
	return next
}

// measure records what the directors sent between two instants.
func (s *segmentTap) measure(o *outcome, from, to time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	owner, since, advertiser := "d1", from, "d1"
	advertised := map[string]bool{"d1": true}
	sent := map[string]int{}
	var lines []string
	var last seenFrame
	for _, f := range s.frames {
		if f.at.Before(from) || f.at.After(to) {
			continue
		}
		switch f.kind {
		case neighbourFrame:
			sent[f.from]++
			continue
		case advertFrame:
			o.twoOwners = o.twoOwners || f.from != advertiser && advertised[f.from]
			advertiser, advertised[f.from] = f.from, true
		case announceFrame:
			if owner != "d1" {
				o.away += f.at.Sub(since)
			}
			if f.from != owner {
				o.moves++
			}
			owner, since = f.from, f.at
		}
		if f.from != last.from || f.kind != last.kind || f.at.Sub(last.at) > lossMargin {
			lines = append(lines, fmt.Sprintf("  %+.3f %s %s\n", f.at.Sub(from).Seconds(), f.from, f.kind))
		}
		last = f
	}
	if owner != "d1" {
		o.away += to.Sub(since)
	}
	for _, n := range sent {
		o.neighbour = max(o.neighbour, float64(n)/to.Sub(from).Seconds())
	}
	o.frames = strings.Join(lines[:min(len(lines), 40)], "")
}
