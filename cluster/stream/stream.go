package stream

import (
	"bufio"
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"quorate/cluster"
	"quorate/internal/base/pulse"
)

const (
	pingEvery    = 2 * time.Second // on an idle line
	idleTimeout  = 7 * time.Second // without even a ping
	writeTimeout = 5 * time.Second
	minBackoff   = 100 * time.Millisecond
	maxBackoff   = 5 * time.Second
	lasted       = 10 * time.Second // a line that did begins anew with minBackoff
	maxTopics    = 1000             // that wait to be sent
)

// Config says who this member is and how it reaches the others.
type Config struct {
	Self uint64
	// Dial connects to a member, and makes sure that it is that member.
	Dial func(ctx context.Context, m cluster.Member) (net.Conn, error)
	// Heard gets what the others publish, from one goroutine for each. data is its own from then
	// on.
	Heard func(from cluster.Member, topic string, data []byte)
	// Answer answers a question of another member, which came by conn. ctx ends when nobody waits
	// for the answer any more. nil: there are no answers.
	Answer func(ctx context.Context, from cluster.Member, conn net.Conn, question []byte) ([]byte, error)
	Logger *slog.Logger // nil: silent
}

// Streams are the lines to all other members.
type Streams struct {
	cfg  Config
	log  *slog.Logger
	ctx  context.Context
	stop context.CancelFunc
	wg   sync.WaitGroup

	compressUntil atomic.Pointer[time.Time]

	mu    sync.Mutex
	peers map[uint64]*peer
}

// peer is another member.
type peer struct {
	cluster.Member
	stop context.CancelFunc // ends dialling
	line *line              // nil: there is none
}

// New returns Streams without members.
func New(cfg Config) *Streams {
	s := &Streams{cfg: cfg, log: cfg.Logger, peers: map[uint64]*peer{}}
	if s.log == nil {
		s.log = slog.New(slog.DiscardHandler)
	}
	s.ctx, s.stop = context.WithCancel(context.Background())
	return s
}

// SetMembers says who the members are. The lines to others are closed before it returns.
func (s *Streams) SetMembers(list []cluster.Member) {
	s.mu.Lock()
	defer s.mu.Unlock()
	present := map[uint64]cluster.Member{}
	for _, m := range list {
		if m.ID != s.cfg.Self && m.ID != 0 {
			present[m.ID] = m
		}
	}
	for id, p := range s.peers {
		if m := present[id]; m.Address != p.Address || m.Key != p.Key {
			p.close()
			delete(s.peers, id)
		}
	}
	if s.ctx.Err() != nil {
		return
	}
	for id, m := range present {
		if s.peers[id] != nil {
			continue
		}
		ctx, stop := context.WithCancel(s.ctx)
		p := &peer{Member: m, stop: stop}
		s.peers[id] = p
		if s.cfg.Self < id {
			s.wg.Go(func() { s.dial(ctx, p) })
		}
	}
}

// close ends what there is to a member. Streams.mu is held.
func (p *peer) close() {
	p.stop()
	if p.line != nil {
		_ = p.line.conn.Close()
	}
}

// Publish tells every member that is connected. It does not wait.
func (s *Streams) Publish(topic string, data []byte) error {
	if err := check(topic, data); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.peers {
		if p.line != nil {
			p.line.put(topic, data)
		}
	}
	return nil
}

// Connected are the members to whom there is a line.
func (s *Streams) Connected() (names []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.peers {
		if p.line != nil {
			names = append(names, p.Name)
		}
	}
	return names
}

// Close ends all lines and waits for their goroutines.
func (s *Streams) Close() {
	s.mu.Lock()
	s.stop()
	for _, p := range s.peers {
		p.close()
	}
	s.mu.Unlock()
	s.wg.Wait()
}

func (s *Streams) dial(ctx context.Context, p *peer) {
	pause, told, up := minBackoff, false, time.Now()
	for ctx.Err() == nil {
		began := time.Now()
		conn, err := s.cfg.Dial(ctx, p.Member)
		if err == nil {
			err = s.serve(p, conn)
			told, up = false, time.Now()
		}
		if ctx.Err() != nil {
			return
		}
		if time.Since(began) >= lasted {
			pause = minBackoff
		}
		if !told && time.Since(up) >= lasted {
			told = true
			s.log.Warn("the connection to a member for live state "+
				"updates failed; retrying", "member", p.Name, "error", err)
		}
		pulse.Sleep(ctx, pause)
		pause = min(2*pause, maxBackoff)
	}
}

// Handle serves a connection that a member has made, until it ends. The caller knows that it is
// that member.
func (s *Streams) Handle(conn net.Conn, from cluster.Member) {
	s.mu.Lock()
	p := s.peers[from.ID]
	if p == nil || p.Key != from.Key || from.ID > s.cfg.Self || s.ctx.Err() != nil {
		s.mu.Unlock()
		_ = conn.Close()
		return
	}
	s.wg.Add(1)
	s.mu.Unlock()
	defer s.wg.Done()
	_ = s.serve(p, conn) // it dials again
}

// serve moves state over a connection until it ends. It takes the place of an older one: then the
// other member has started anew.
func (s *Streams) serve(p *peer, conn net.Conn) error {
	l := newLine(conn)
	s.mu.Lock()
	if s.peers[p.ID] != p || s.ctx.Err() != nil {
		s.mu.Unlock()
		_ = conn.Close()
		return net.ErrClosed
	}
	if p.line != nil {
		_ = p.line.conn.Close()
	}
	p.line = l
	s.mu.Unlock()
	s.log.Debug("opened a stream connection to a member", "member", p.Name)
	written := make(chan error, 1)
	go func() {
		written <- l.write(s.cfg.Answer != nil, s.compresses)
		_ = conn.Close() // ends reading
	}()
	err := s.read(p.Member, l)
	_ = conn.Close()
	close(l.done)
	l.talk.end()
	if werr := <-written; werr != nil && errors.Is(err, net.ErrClosed) {
		err = werr
	}
	s.mu.Lock()
	if p.line == l {
		p.line = nil
	}
	s.mu.Unlock()
	return err
}

func (s *Streams) read(from cluster.Member, l *line) error {
	in := decoder{plain: bufio.NewReader(l.conn)}
	var rate pace
	for {
		if err := l.conn.SetReadDeadline(time.Now().Add(idleTimeout)); err != nil {
			return err
		}
		f, err := in.read()
		if err != nil {
			return err
		}
		switch f.kind {
		case kindState:
			s.cfg.Heard(from, f.topic, f.data)
		case kindHello:
			l.talk.canAnswer()
		case kindInflates:
			l.inflates.Store(true)
		case kindQuestion, kindAnswer, kindCancel:
			if s.cfg.Answer == nil {
				break
			}
			if err := s.heard(from, l, f); err != nil {
				return err
			}
		}
		if wait := rate.after(time.Now(), len(f.data)); wait > 0 {
			select {
			case <-s.ctx.Done():
			case <-time.After(wait):
			}
		}
	}
}

// line is a connection to a member.
type line struct {
	conn net.Conn
	kick chan struct{}
	done chan struct{}

	inflates atomic.Bool // the member has sent kindInflates

	mu      sync.Mutex
	waiting map[string][]byte // by topic
	order   []string          // of waiting, the oldest first

	talk talk
}

func newLine(conn net.Conn) *line {
	return &line{conn: conn, kick: make(chan struct{}, 1), done: make(chan struct{}),
		waiting: map[string][]byte{},
		talk: talk{asked: map[uint32]chan reply{}, asking: map[uint32]context.CancelFunc{},
			parts: map[partKey][]byte{}}}
}

func (l *line) wake() {
	select {
	case l.kick <- struct{}{}:
	default:
	}
}

// put has state sent, instead of older one that still waits.
func (l *line) put(topic string, data []byte) {
	l.mu.Lock()
	if _, there := l.waiting[topic]; !there {
		if len(l.order) == maxTopics {
			delete(l.waiting, l.order[0])
			l.order = l.order[1:]
		}
		l.order = append(l.order, topic)
	}
	l.waiting[topic] = data
	l.mu.Unlock()
	l.wake()
}

// next is what to send now: the oldest state, or a piece of a question or an answer.
func (l *line) next() (f frame, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.order) == 0 {
		return l.talk.next()
	}
	f = frame{kind: kindState, topic: l.order[0], data: l.waiting[l.order[0]]}
	l.order = l.order[1:]
	delete(l.waiting, f.topic)
	return f, true
}

// write sends what waits, and a ping when nothing does for a while.
func (l *line) write(answers bool, compresses func() bool) error {
	out := encoder{plain: bufio.NewWriter(l.conn)}
	send := func(f frame) error {
		return errors.Join(l.conn.SetWriteDeadline(time.Now().Add(writeTimeout)),
			out.write(f, l.inflates.Load() && compresses()))
	}
	if answers {
		if err := errors.Join(send(frame{kind: kindHello}), send(frame{kind: kindInflates}), out.flush()); err != nil {
			return err
		}
	}
	ping := time.NewTimer(pulse.Next(pingEvery))
	defer ping.Stop()
	for {
		select {
		case <-l.done:
			return nil
		case <-ping.C:
			ping.Reset(pulse.Next(pingEvery))
			if err := send(frame{kind: kindPing}); err != nil {
				return err
			}
		case <-l.kick:
			for f, ok := l.next(); ok; f, ok = l.next() {
				if err := send(f); err != nil {
					return err
				}
			}
		}
		if err := out.flush(); err != nil {
			return err
		}
	}
}
