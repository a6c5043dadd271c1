package real

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"quorate/internal/harness/lab"
	"quorate/sim"
	"quorate/sim/scenario"
	"quorate/sim/wire"
)

// load is a client that asks a VIP at a steady rate; what it gets is read off the wire.
type load struct {
	vip     netip.Addr
	port    uint16 // of connections; 0: echoes
	host    *host
	lost    int            // connections that came to nothing since the last fault
	reasons map[string]int // and why
	marked  time.Duration  // that fault
	src     netip.Addr
	every   time.Duration
	s       *session
	begun   time.Duration
	last    time.Duration // answer
	open    []question    // asked and not answered, oldest first; those before an answered one are given up
	server  string
	longest time.Duration // since the last fault
	skipped int           // requests since the last fault that were still open when a later one was answered
	gaps    []sim.Span
	conn    net.PacketConn

	held      []*held // connections that stay open
	opened    int     // how many of them have been open since the last fault
	questions uint64
}

// question is one that was asked.
type question struct {
	n  uint64
	at time.Duration
}

func (s *session) Load(c scenario.Load) error {
	h, err := s.host(c.Client)
	if err != nil {
		return err
	}
	l := &load{vip: c.VIP, port: c.Port, host: h, every: c.Every, s: s}
	network := "ip4:icmp"
	l.src = h.cards[0].base.Addr()
	if l.vip.Is6() {
		network, l.src = "ip6:ipv6-icmp", h.cards[0].six.Addr()
	}
	for _, c := range h.cards {
		for _, own := range c.own {
			if own.Contains(l.vip) {
				l.src = own.Addr()
			}
		}
	}
	if l.port == 0 {
		err := h.ns.Do(func() (err error) {
			l.conn, err = net.ListenPacket(network, l.src.String())
			return err
		})
		if err != nil {
			return fmt.Errorf("client %s: %w", h.name, err)
		}
	}
	l.begun = s.fabric.now()
	l.last = l.begun
	s.watch.Lock()
	h.loads = append(h.loads, l)
	s.watch.loads = append(s.watch.loads, l)
	s.watch.Unlock()
	switch {
	case c.Keep:
		l.held = make([]*held, heldOpen)
		for i := range l.held {
			l.held[i] = &held{}
			go l.hold(l.held[i], time.Duration(i)*l.every)
		}
	case l.port > 0:
		go l.connect()
	default:
		go l.run()
	}
	return nil
}

func (l *load) run() {
	defer func() { _ = l.conn.Close() }()
	tick := time.NewTicker(l.every)
	defer tick.Stop()
	drain := make([]byte, 2048)
	for seq := uint16(1); ; seq++ {
		l.s.watch.Lock()
		l.asked(l.s.fabric.now(), uint64(seq))
		l.s.watch.Unlock()
		_, _ = l.conn.WriteTo(wire.EchoMessage(wire.Echo{Type: wire.EchoRequest, ID: 7, Seq: seq},
			l.vip.Is6()), &net.IPAddr{IP: l.vip.AsSlice()}) // an error is a lost request
		// Answers are counted on the wire; here they only must not pile up.
		_ = l.conn.SetReadDeadline(time.Now().Add(time.Microsecond))
		for {
			if _, _, err := l.conn.ReadFrom(drain); err != nil {
				break
			}
		}
		select {
		case <-l.s.ctx.Done():
			return
		case <-tick.C:
		}
	}
}

func (l *load) client(timeout time.Duration) lab.Client {
	return lab.Client{Host: l.host.ns, To: netip.AddrPortFrom(l.vip, l.port), Timeout: timeout}
}

// connect opens a connection at every tick and asks one question.
func (l *load) connect() {
	tick := time.NewTicker(l.every)
	defer tick.Stop()
	for n := uint64(1); ; n++ {
		begun := l.s.fabric.now()
		l.s.watch.Lock()
		l.asked(begun, n)
		l.s.watch.Unlock()
		go func() {
			e := l.client(time.Second).Ask(l.s.ctx)
			l.s.watch.Lock()
			defer l.s.watch.Unlock()
			if e.Err == nil {
				l.answered(l.s.fabric.now(), n, e.Server)
			} else if begun >= l.marked {
				l.lose(e.Err)
			}
		}()
		select {
		case <-l.s.ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// lose counts a connection that came to nothing.
func (l *load) lose(err error) {
	if l.s.ctx.Err() != nil {
		return
	}
	if l.reasons == nil {
		l.reasons = map[string]int{}
	}
	l.lost++
	reason := "no answer"
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		reason = errno.Error()
	}
	l.reasons[reason]++
}

// why lists the causes of lost connections, each after a comma.
func (l *load) why() (text string) {
	for _, r := range slices.Sorted(maps.Keys(l.reasons)) {
		text += fmt.Sprintf(", %d× %s", l.reasons[r], r)
	}
	return text
}

// asked and answered measure what a client misses: the time from a question that got no answer to
// the next answer. A question that was never asked misses none: on a busy machine this process
// waits for the processor like any other, and that is no fault of a director.
func (l *load) asked(now time.Duration, n uint64) { l.open = append(l.open, question{n, now}) }

func (l *load) answered(now time.Duration, n uint64, server string) {
	at := slices.IndexFunc(l.open, func(q question) bool { return q.n == n })
	if at < 0 {
		return // a second answer, or one to a question that was given up
	}
	if gap := l.gap(now); gap > 0 {
		l.longest = max(l.longest, gap)
		l.gaps = append(l.gaps, sim.Span{From: now - gap, To: now, What: "no answer"})
	}
	l.skipped += at
	l.open = slices.Delete(l.open, 0, at+1)
	l.last, l.server = now, server
}

// gap is how long the oldest open question has waited; 0 while that is nothing to speak of.
func (l *load) gap(now time.Duration) time.Duration {
	if len(l.open) == 0 || now-l.open[0].at < 3*l.every {
		return 0
	}
	return now - l.open[0].at
}

// outage is the longest pause since the last fault, a present one included.
func (l *load) outage(now time.Duration) time.Duration { return max(l.longest, l.gap(now)) }

// unanswered counts the requests since the last fault that have had no answer. If an outage has none, the
// answers were only late.
func (l *load) unanswered(now time.Duration) int {
	if l.gap(now) == 0 {
		return l.skipped
	}
	return l.skipped + len(l.open)
}

func (s *session) outages() map[string]time.Duration {
	s.watch.Lock()
	defer s.watch.Unlock()
	out := map[string]time.Duration{}
	for _, h := range s.hosts {
		for _, l := range h.loads {
			out[h.name] = max(out[h.name], 0)
			for _, g := range l.gaps {
				out[h.name] = max(out[h.name], g.To-g.From)
			}
			out[h.name] = max(out[h.name], l.gap(s.fabric.now()))
		}
	}
	return out
}
