package raftstore

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"quorate/internal/base/pulse"
)

// peer is the outgoing side to one member.
type peer struct {
	id    uint64
	queue chan sending
	quick chan sending  // what may overtake that
	kick  chan struct{} // connect now, do not wait for a message or for the back-off
	t     *transport
	stop  context.CancelFunc
	ctx   context.Context

	mu    sync.Mutex
	addr  string
	moved string // where it has called from, if that is not addr
	tries int
	guest bool // it is in no member list of ours; it is forgotten when its connection ends
	isNew bool // it was added while this store ran, and has not been connected yet
	told  bool // that it is not up was logged

	conn  net.Conn // while there is one
	start uint64   // the peer's hello.Start at its other end
	link

	heard time.Time // under transport.mu
}

// link is the state of the connection to a peer.
type link struct {
	up    bool
	why   string    // the last error, while not up
	until time.Time // when it was up last, while not up
	known time.Time // since when it is a member, or has called: who has just begun is not reached at once
	reads int       // its answer.Reads
}

func (p *peer) setAddr(a string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.guest = false; p.addr != a {
		p.addr, p.moved = a, ""
	}
}

// place is where to try it next.
func (p *peer) place() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.tries++; p.moved != "" && p.tries%2 == 1 {
		return p.moved
	}
	return p.addr
}

func (p *peer) awaited() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.isNew
}

// arrived notes that it is no new member any more, and reports whether that is news.
func (p *peer) arrived() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	news := p.isNew
	p.isNew = false
	return news
}

// wake has it connected at once.
func (p *peer) wake() {
	select {
	case p.kick <- struct{}{}:
	default:
	}
}

func (p *peer) address() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.addr
}

func (p *peer) isGuest() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.guest
}

// setUp notes that the connection stands and reports whether that is news.
func (p *peer) setUp() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	news := !p.up
	p.up, p.why, p.told, p.isNew = true, "", false, false
	return news
}

// setDown notes why it does not and reports whether that was not logged yet. The reason itself may
// change with every attempt (it holds port numbers), which is no news.
func (p *peer) setDown(why string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	news := !p.told
	if p.up {
		p.until = time.Now()
	}
	p.up, p.why, p.told = false, why, true
	return news
}

// greeted is called when the peer has connected to us: it lives, so it is tried at once. If it has
// restarted since we connected to it, that connection leads nowhere, and a write to it may hang for
// long.
func (p *peer) greeted(start uint64, from string) {
	p.mu.Lock()
	p.known = time.Now()
	if p.moved, p.tries = "", 0; from != p.addr {
		p.moved = from
	}
	if p.conn != nil && p.start != start {
		_ = p.conn.Close()
	}
	p.mu.Unlock()
	p.wake()
}

func (p *peer) run() {
	var c *outgoing
	defer func() {
		if c != nil {
			c.close()
		}
	}()
	backoff, notBefore := minBackoff, time.Time{}
	if p.awaited() {
		notBefore = time.Now().Add(p.t.owner.cfg.HeadStart)
	}
	ping := time.NewTimer(pulse.Next(pingEvery)) // shares a wake-up with the other periodic work
	defer ping.Stop()
	for {
		var dead <-chan struct{}
		if c != nil {
			dead = c.dead
		}
		var s sending
		control := false // s is empty
		select {
		case <-p.ctx.Done():
			return
		case <-dead:
			p.ended(c)
			c = nil
			p.setDown("connection closed by the peer")
			continue
		case <-p.kick:
			notBefore, control = time.Time{}, true
		case <-ping.C:
			ping.Reset(pulse.Next(pingEvery))
			control = true
		case s = <-p.quick:
		case s = <-p.queue:
		}
		if c == nil {
			if time.Now().Before(notBefore) {
				p.lost(s)
				continue
			}
			var err error
			if c, err = p.connect(); err != nil {
				if p.ctx.Err() != nil {
					return
				}
				switch addr := p.address(); {
				case !p.setDown(err.Error()):
				case p.awaited():
					p.t.log.Info("the new member is not running yet", "member", p.id, "address", addr, "error",
						err, "next", "on the new member: systemctl enable --now clusterd")
				default:
					p.t.log.Warn("member is unreachable", "member", p.id, "address", addr, "error", err)
				}
				if errors.Is(err, syscall.ECONNREFUSED) && !p.t.calls(p.id) {
					p.t.owner.reported(report{id: p.id, gone: true})
				} else if p.t.justUp(p.id) {
					// a process that ends has its port for some milliseconds
					time.AfterFunc(minBackoff/5, p.wake)
				}
				notBefore = time.Now().Add(backoff)
				backoff = min(2*backoff, maxBackoff)
				p.lost(s)
				continue
			}
			backoff = minBackoff
			if p.setUp() {
				p.t.log.Info("connected to member", "member", p.id)
			}
		}
		if s.make != nil {
			if s.data = s.make(); s.data == nil {
				p.lost(s)
				continue
			}
		}
		err := c.write(s.data, control, len(p.queue)+len(p.quick) == 0, p.quick)
		if err != nil {
			p.ended(c)
			c = nil
			if p.ctx.Err() == nil && p.setDown(err.Error()) {
				p.t.log.Warn("connection to member lost", "member", p.id, "error", err)
			}
			notBefore = time.Now().Add(minBackoff)
			p.lost(s)
			continue
		}
		if s.snap {
			p.t.owner.reported(report{id: p.id, snap: true})
		}
	}
}

// ended closes a connection that is of no more use. If it had stood for a while the peer is called
// at once: should nobody answer, its process has ended.
func (p *peer) ended(c *outgoing) {
	c.close()
	if time.Since(c.since) > time.Second {
		p.wake()
	}
}

// lost tells raft that a message did not arrive.
func (p *peer) lost(s sending) {
	if s.data != nil || s.snap {
		p.t.owner.reported(report{id: p.id, snap: s.snap, failure: true})
	}
}

// outgoing is a connection that we dialled.
type outgoing struct {
	conn  net.Conn
	w     *bufio.Writer
	dead  chan struct{} // closed when the peer has closed it
	done  chan struct{}
	since time.Time
	part  int // size of the parts of a message
	// whether others may come between them
	between bool
}

func newOutgoing(conn net.Conn) *outgoing {
	return &outgoing{conn: conn, w: bufio.NewWriterSize(conn, 64<<10), dead: make(chan struct{}),
		done: make(chan struct{}), part: chunkBytes, since: time.Now()}
}

func (p *peer) connect() (*outgoing, error) {
	ctx, cancel := context.WithTimeout(p.ctx, handshakeTimeout)
	defer cancel()
	conn, err := p.t.owner.cfg.Dial(ctx, p.id, p.place())
	if err != nil {
		return nil, err
	}
	// A closing store must not wait for a peer that does not answer.
	unhook := context.AfterFunc(p.ctx, func() { _ = conn.Close() })
	c := newOutgoing(conn)
	a, err := c.shake(p.t.owner.hello(p.id))
	if err == nil {
		err = p.t.owner.vet(p.id, a)
	}
	if err != nil {
		unhook()
		_ = conn.Close()
		return nil, fmt.Errorf("handshake failed: %w", err)
	}
	if a.Between {
		c.part, c.between = partBytes, true
		limitUnsent(conn)
	}
	p.mu.Lock()
	restarted := p.start != 0 && p.start != a.Start
	p.conn, p.start, p.reads = conn, a.Start, a.Reads
	p.mu.Unlock()
	if restarted {
		p.t.owner.reported(report{id: p.id, gone: true})
	}
	go func() {
		defer close(c.done)
		defer unhook()
		_, _ = io.Copy(io.Discard, io.LimitReader(conn, 1)) // the peer has nothing more to say
		close(c.dead)
		_ = conn.Close()
	}()
	return c, nil
}

func (c *outgoing) shake(h hello) (answer, error) {
	var a answer
	if err := c.conn.SetDeadline(time.Now().Add(handshakeTimeout)); err != nil {
		return a, err
	}
	if err := writeJSON(c.w, kindHello, h); err != nil {
		return a, err
	}
	if err := readJSON(c.conn, kindAnswer, &a); err != nil {
		return a, err
	}
	return a, c.conn.SetDeadline(time.Time{})
}

// write sends a message or a ping. What is in quick comes between the parts of a large one.
func (c *outgoing) write(b []byte, ping, flush bool, quick <-chan sending) error {
	frame := func(kind frameKind, b []byte) error {
		if err := c.conn.SetWriteDeadline(time.Now().Add(writeTimeout)); err != nil {
			return err
		}
		return writeFrame(c.w, kind, b)
	}
	if ping {
		return errors.Join(frame(kindPing, nil), c.w.Flush())
	}
	for len(b) > c.part {
		if err := frame(kindPart, b[:c.part]); err != nil {
			return err
		}
		b = b[c.part:]
		for c.between && len(quick) > 0 { // nobody else reads it
			if err := frame(kindBetween, (<-quick).data); err != nil {
				return err
			}
		}
	}
	if err := frame(kindMessage, b); err != nil {
		return err
	}
	if flush {
		return c.w.Flush()
	}
	return nil
}

// maxUnsent is how much of a large message may wait in the kernel ahead of a short one.
const maxUnsent = 128 << 10

// limitUnsent keeps the kernel from taking megabytes that a slow link needs seconds for.
func limitUnsent(conn net.Conn) {
	if t, ok := conn.(interface{ NetConn() net.Conn }); ok { // TLS
		conn = t.NetConn()
	}
	sc, ok := conn.(syscall.Conn)
	if !ok {
		return
	}
	if raw, err := sc.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { // without it short messages are late, no more
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, maxUnsent)
		})
	}
}

func (c *outgoing) close() {
	_ = c.conn.Close()
	<-c.done
}
