package bfd

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"quorate/bfd"
	"quorate/config"
	"quorate/node"
	"quorate/node/host/clock"
	"quorate/node/host/numbers"
	"quorate/node/host/supervisor"
	"quorate/vrrp"
)

// Sessions runs all BFD sessions of this host. They have a goroutine of their own, beside the
// worker's event loop: a silence of 50 ms is enough to end one. Who holds mu owns the machine. It
// is held while sockets are read, so that no packet can lie between a socket and the machine when
// that is about to believe in a silence.
type Sessions struct {
	// Source chooses the source address of a session without source_ip. If it is nil, the kernel does. Set it
	// before Run.
	Source func(neighbor netip.Addr) (netip.Addr, error)

	tell    func(node.BFDSession)
	publish func(map[string]int) // what is to be read on Board; nil: nothing
	trouble func(key string, err error)
	wanted  chan request // the last one, until it is taken
	request request      // of the goroutine that calls Configure

	mu        sync.Mutex
	m         *bfd.Speaker
	alarm     *clock.Alarm
	list      map[string]*config.BFD
	bgp       map[string]bool // the names of those that are reported with their BGP session
	listeners map[listener]*net.UDPConn
	needed    map[listener]bool // open or not
	senders   map[string]*net.UDPConn
	buf       [1500]byte
	control   [128]byte
}

// Board is where the vrrp worker, which runs the sessions, tells the checker worker how they
// are; 0: that is not known.
func Board(runDir string) numbers.Board { return numbers.NewBoard(runDir, "bfd") }

// Numbers on it.
const (
	Up   = 1
	Down = 2
)

// listener is what a socket takes.
type listener struct{ six, multihop bool }

func listenerOf(b *config.BFD) listener { return listener{b.Neighbor.V.Is6(), b.Multihop.V} }

func (l listener) String() string {
	if l.six {
		return fmt.Sprintf("BFD on UDP port %d (IPv6)", l.port())
	}
	return fmt.Sprintf("BFD on UDP port %d", l.port())
}

func (l listener) port() int {
	if l.multihop {
		return bfd.MultihopPort
	}
	return bfd.Port
}

func New(tell func(node.BFDSession), publish func(map[string]int),
	trouble func(string, error)) *Sessions {
	return &Sessions{tell: tell, publish: publish, trouble: trouble, wanted: make(chan request, 1),
		m: bfd.NewSpeaker(rand.Uint64()), list: map[string]*config.BFD{}, listeners: map[listener]*net.UDPConn{},
		senders: map[string]*net.UDPConn{}}
}

// request lists the sessions to run.
type request struct {
	instances, bgp []*config.BFD
	restart        time.Duration // bfd.Config.Restart for bgp
}

// Configure replaces the sessions of bfd_instance blocks. It does not wait.
func (s *Sessions) Configure(list []*config.BFD) {
	s.request.instances = list
	s.submit()
}

func (s *Sessions) submit() {
	select {
	case <-s.wanted:
	default:
	}
	s.wanted <- s.request
}

// Run ends all sessions when ctx does.
func (s *Sessions) Run(ctx context.Context) {
	var again <-chan time.Time
	var rings <-chan struct{}
	upgrade := make(chan os.Signal, 1)
	defer signal.Stop(upgrade)
	for {
		select {
		case <-ctx.Done():
			s.mu.Lock()
			defer s.mu.Unlock()
			s.step(bfd.Shutdown{})
			s.close()
			return
		case <-upgrade:
			s.expectRestart()
		case r := <-s.wanted:
			if len(r.bgp) > 0 {
				signal.Notify(upgrade, supervisor.SignalUpgrade)
			}
			if s.alarm == nil && len(r.instances)+len(r.bgp) == 0 {
				continue
			}
			s.mu.Lock()
			if s.alarm == nil {
				a, err := clock.NewAlarm()
				if s.trouble("BFD", err); err != nil {
					s.mu.Unlock()
					continue
				}
				s.alarm, rings = a, a.C
			}
			s.use(r)
			s.mu.Unlock()
		case <-rings:
			s.mu.Lock()
			if s.alarm.Rang() {
				s.tick()
			}
			s.mu.Unlock()
		case <-again:
		}
		if again = nil; !s.listen() {
			again = time.After(time.Second)
		}
	}
}

func (s *Sessions) close() {
	for _, c := range s.listeners {
		go func() { _ = c.Close() }() // which waits for hear, and that for mu
	}
	for _, c := range s.senders {
		_ = c.Close()
	}
	if s.alarm != nil {
		s.alarm.Close()
	}
}

// use changes to the sessions of a configuration.
func (s *Sessions) use(r request) {
	was := s.list
	s.list, s.bgp = map[string]*config.BFD{}, map[string]bool{}
	ev := bfd.Configure{}
	for _, b := range r.bgp {
		c := sessionOf(b)
		s.list[b.Name], s.bgp[b.Name], c.Restart = b, true, r.restart
		c.Independent = true // BFD outlives the bgp worker, and an upgrade
		ev.Sessions = append(ev.Sessions, c)
	}
	for _, b := range r.instances {
		s.list[b.Name] = b
		ev.Sessions = append(ev.Sessions, sessionOf(b))
	}
	s.step(ev)
	for name, b := range was {
		if n := s.list[name]; n == nil || n.Neighbor.V != b.Neighbor.V || n.Source.V != b.Source.V ||
			ttlOf(n) != ttlOf(b) || n.Multihop.V != b.Multihop.V {
			s.hangUp(name)
			s.trouble("bfd_instance "+name, nil)
		}
	}
}

// sessionOf is a bfd_instance as the machine has it. What keepalived sends over IPv6 has a hop
// limit of 64 unless its file says otherwise, which no other BFD accepts; here it is 255.
func sessionOf(b *config.BFD) bfd.Config {
	c := bfd.Config{Name: b.Name, Neighbor: b.Neighbor.V, Multihop: b.Multihop.V, MinTx: b.MinTX.V,
		MinRx: b.MinRX.V, IdleTx: b.IdleTX.V, Multiplier: uint8(b.Multiplier.V), Passive: b.Passive}
	if hops := b.MaxHops.V; hops >= 0 && hops < 255 && !(b.Multihop.V && !b.MaxHops.Set) {
		c.TTL = uint8(max(ttlOf(b)-hops, 0))
	}
	return c
}

func ttlOf(b *config.BFD) int {
	if b.TTL.Set {
		return b.TTL.V
	}
	return 255
}

func (s *Sessions) hangUp(name string) {
	if c := s.senders[name]; c != nil {
		_ = c.Close()
		delete(s.senders, name)
	}
}

// listen opens what is missing of the sockets on which packets arrive, and closes what nobody needs
// any more. It reports whether all is well.
func (s *Sessions) listen() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	need := map[listener]bool{}
	for _, b := range s.list {
		need[listenerOf(b)] = true
	}
	for l := range s.needed {
		if !need[l] {
			s.trouble(l.String(), nil)
		}
	}
	s.needed = need
	for l, c := range s.listeners {
		if !need[l] {
			go func() { _ = c.Close() }() // as in close
			delete(s.listeners, l)
		}
	}
	well := true
	for l := range need {
		if s.listeners[l] != nil {
			continue
		}
		c, err := l.open()
		s.trouble(l.String(), err)
		if err != nil {
			well = false
			continue
		}
		s.listeners[l] = c
		go s.hear(l, c)
	}
	return well
}

func (l listener) open() (*net.UDPConn, error) {
	network := "udp4"
	if l.six {
		network = "udp6"
	}
	cfg := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error {
		if l.six {
			return option(c, unix.IPPROTO_IPV6, unix.IPV6_RECVHOPLIMIT, 1)
		}
		return option(c, unix.IPPROTO_IP, unix.IP_RECVTTL, 1)
	}}
	c, err := cfg.ListenPacket(context.Background(), network, fmt.Sprintf(":%d", l.port()))
	if errors.Is(err, unix.EADDRINUSE) {
		return nil, fmt.Errorf("%w; clusterd sends no BFD packets until the port is free. If FRR or BIRD has it, "+
			"let that daemon run BFD, and announce VIPs with kernel_table", err)
	}
	if err != nil {
		return nil, err
	}
	return c.(*net.UDPConn), nil
}

func option(c syscall.RawConn, level, name, value int) error {
	var serr error
	err := c.Control(func(fd uintptr) { serr = unix.SetsockoptInt(int(fd), level, name, value) })
	return errors.Join(err, serr)
}

// hear reads a socket whenever something arrives, until it is closed.
func (s *Sessions) hear(l listener, c *net.UDPConn) {
	rc, err := c.SyscallConn()
	if err != nil {
		return
	}
	_ = rc.Read(func(fd uintptr) bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.read(l, int(fd))
		return false
	})
}

// read steps the machine with all that waits in a socket.
func (s *Sessions) read(l listener, fd int) {
	for {
		n, cn, _, from, err := unix.Recvmsg(fd, s.buf[:], s.control[:], unix.MSG_DONTWAIT)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if err != nil {
			return
		}
		ev := bfd.Receive{Multihop: l.multihop, Payload: s.buf[:n], TTL: arrivedWith(s.control[:cn])}
		switch from := from.(type) {
		case *unix.SockaddrInet4:
			ev.Src = netip.AddrFrom4(from.Addr)
		case *unix.SockaddrInet6:
			ev.Src = netip.AddrFrom16(from.Addr)
		}
		s.step(ev)
	}
}

// arrivedWith is the TTL or hop limit that the kernel tells; 0 if it does not.
func arrivedWith(control []byte) uint8 {
	for len(control) > 0 {
		h, data, rest, err := unix.ParseOneSocketControlMessage(control)
		if err != nil {
			return 0
		}
		if (h.Level == unix.IPPROTO_IP && h.Type == unix.IP_TTL ||
			h.Level == unix.IPPROTO_IPV6 && h.Type == unix.IPV6_HOPLIMIT) && len(data) >= 4 {
			return uint8(binary.NativeEndian.Uint32(data))
		}
		control = rest
	}
	return 0
}

// tick serves a deadline. What lies in the sockets was sent by a living neighbour.
func (s *Sessions) tick() {
	if s.m.Doubts(clock.Instant()) {
		for l, c := range s.listeners {
			if rc, err := c.SyscallConn(); err == nil {
				_ = rc.Control(func(fd uintptr) { s.read(l, int(fd)) })
			}
		}
	}
	s.step(bfd.Tick{})
}

// step gives the machine one input and carries out what follows.
func (s *Sessions) step(ev bfd.Event) {
	_, changed := ev.(bfd.Configure)
	s.m.Step(clock.Instant(), ev)
	for _, a := range s.m.Ready() {
		switch a := a.(type) {
		case bfd.Send:
			s.send(a)
		case bfd.Changed:
			if !s.bgp[a.Session] {
				s.tell(node.BFDSession{Name: a.Session, Up: a.Up, Why: a.Why})
			}
			changed = true
		case bfd.Trouble:
			var err error
			if a.Why != "" && !s.bgp[a.Session] {
				err = fmt.Errorf("bfd_instance %s: %s", a.Session, a.Why)
			}
			s.trouble("session of bfd_instance "+a.Session, err)
		}
	}
	if changed && s.publish != nil {
		numbers := map[string]int{}
		for _, i := range s.m.Status() {
			switch {
			case !i.Told:
				numbers[i.Name] = 0
			case i.Up:
				numbers[i.Name] = Up
			default:
				numbers[i.Name] = Down
			}
		}
		s.publish(numbers)
	}
	if at, ok := s.m.Deadline(); ok && s.alarm != nil {
		s.alarm.Set(at)
	}
}

func (s *Sessions) send(a bfd.Send) {
	c, err := s.senders[a.Session], error(nil)
	if b := s.list[a.Session]; c == nil && b != nil {
		// Without the port, the session cannot come up. Its packets would only end the session that the port's
		// owner has with the same neighbor.
		if s.listeners[listenerOf(b)] == nil {
			return
		}
		if c, err = s.dial(b); err == nil {
			s.senders[a.Session] = c
		}
	}
	if c != nil {
		err = transmit(c, a.Packet.Append(nil))
	}
	if err != nil {
		s.hangUp(a.Session)
		err = fmt.Errorf("bfd_instance %s: %w", a.Session, err)
	}
	if !s.bgp[a.Session] {
		s.trouble("bfd_instance "+a.Session, err)
	}
}

// dial opens the socket from which a session sends. It is connected, so that its source address
// stays the same when this host gets others.
func (s *Sessions) dial(b *config.BFD) (c *net.UDPConn, err error) {
	source := b.Source.V
	if !source.IsValid() && s.Source != nil {
		if source, err = s.Source(b.Neighbor.V); err != nil {
			return nil, err
		}
	}
	d := net.Dialer{Control: func(_, _ string, c syscall.RawConn) error {
		level, ttl, class := unix.IPPROTO_IP, unix.IP_TTL, unix.IP_TOS
		if b.Neighbor.V.Is6() {
			level, ttl, class = unix.IPPROTO_IPV6, unix.IPV6_UNICAST_HOPS, unix.IPV6_TCLASS
		}
		return errors.Join(option(c, level, ttl, ttlOf(b)), option(c, level, class, vrrp.TOS))
	}}
	for range 20 { // the port may be taken
		port := bfd.FirstSourcePort + rand.IntN(bfd.LastSourcePort-bfd.FirstSourcePort+1)
		d.LocalAddr = &net.UDPAddr{IP: source.AsSlice(), Zone: source.Zone(), Port: port}
		to := netip.AddrPortFrom(b.Neighbor.V, uint16(listenerOf(b).port()))
		var conn net.Conn
		conn, err = d.Dial("udp", to.String())
		if err == nil {
			return conn.(*net.UDPConn), nil
		}
		if !errors.Is(err, unix.EADDRINUSE) {
			break
		}
	}
	return nil, err
}

// transmit does not wait for room: the next packet says the same.
func transmit(c *net.UDPConn, b []byte) error {
	rc, err := c.SyscallConn()
	if err != nil {
		return err
	}
	var werr error
	err = rc.Control(func(fd uintptr) {
		for range 2 {
			// the neighbour's host has said that nobody listened there, which takes the place of one
			// attempt
			if _, werr = unix.Write(int(fd), b); !errors.Is(werr, unix.ECONNREFUSED) {
				return
			}
		}
	})
	if errors.Is(werr, unix.EAGAIN) || errors.Is(werr, unix.ENOBUFS) || errors.Is(werr, unix.ECONNREFUSED) {
		werr = nil
	}
	return errors.Join(err, werr)
}
