package host

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"quorate/config"
	"quorate/internal/pulse"
	"quorate/ipvs"
	"quorate/ipvs/kernel"
	"quorate/node"
	"quorate/node/host/clock"
	"quorate/node/host/rtnetlink"
	"quorate/node/host/supervisor"
)

// inquiry is a question with whom to tell.
type inquiry struct {
	supervisor.Question
	tell func(answer any, err error)
}

// inquire asks from within this process. The answer is a node.ServicePage or Conns.
func (s *services) inquire(ctx context.Context, q supervisor.Question) (any, error) {
	type reply struct {
		answer any
		err    error
	}
	ch := make(chan reply, 1)
	go s.post(inquiry{q, func(a any, err error) { ch <- reply{a, err} }})
	select {
	case r := <-ch:
		return r.answer, r.err
	case <-ctx.Done():
		return nil, ErrNoAnswer
	}
}

const (
	answerPart  = 40 << 10 // bytes of an answer in one message, which are a third more there
	maxAnswer   = 8 << 20
	maxOpen     = 64                   // questions at a time
	answerPause = 2 * time.Millisecond // for a reader whose queue is full
	answerLimit = 2 * time.Second
	connsLimit  = 5 * time.Second // for reading the kernel's connections
)

// floating are the addresses of vrrp_instances that this host has: of their services this director
// knows best.
type floating map[netip.Addr]bool

func (f floating) has(a netip.Addr) bool { return f[a] }

// watchFloating follows them. Only answers need to know.
func (s *services) watchFloating(c *config.Config) {
	if s.unlook != nil {
		s.unlook()
	}
	ctx, cancel := context.WithCancel(s.bg)
	s.unlook = cancel
	list := node.Floating(c)
	s.floating, s.homeless, s.here = list, node.Homeless(c), nil
	s.findLacking()
	s.moved()
	list = slices.Concat(list, s.homeless)
	if s.cfg.Conn == nil && !s.cfg.Alone || len(c.VirtualServers) == 0 || len(list) == 0 {
		return
	}
	go rtnetlink.FollowAddresses(ctx, list, func(p node.Present) {
		f := make(floating, len(p.Addrs))
		for _, a := range p.Addrs {
			f[a] = true
		}
		s.post(f)
	}, s.changes())
}

// moved tells of them whoever shares the connections.
func (s *services) moved() {
	if s.flows != nil && (s.here != nil || len(s.floating) == 0) { // else it is not known yet
		s.flows.moved(s.floating, s.here)
	}
}

// findLacking looks which addresses of services this host does not have. That is wrong if no other
// director has them either, which status finds out. A route of type local does as well as an
// address.
func (s *services) findLacking() {
	was := s.lacking
	s.lacking = nil
	for _, a := range s.homeless {
		c := node.Condition{Kind: node.EventServiceAddress, Subject: a.String(), Reported: true,
			SinceAt: clock.Instant(), Text: "this host does not have the service's VIP"}
		i := slices.IndexFunc(was, func(o node.Condition) bool { return o.Subject == c.Subject })
		if i >= 0 {
			c = was[i]
		}
		if s.here == nil && i >= 0 || s.here != nil && !s.here[a] && !rtnetlink.IsLocal(a) { // nil: as before
			s.lacking = append(s.lacking, c)
		}
	}
}

// answer is called in the event loop, which only copies what the machine knows. The rest is done
// beside it.
func (s *services) answer(q inquiry) {
	if q.Conns != nil {
		elsewhere := floating{}
		for _, a := range s.floating {
			if q.Conns.Served && !s.here[a] {
				elsewhere[a] = true
			}
		}
		go s.answerConns(q, elsewhere)
	}
	if q.Examine || q.Evidence > 0 {
		go s.examined(q, s.current)
	}
	if q.SourceNAT {
		go s.answerSourceNAT(q, s.current)
	}
	if q.Services == nil {
		return
	}
	page, err := guarded(s.log, func() (node.ServicePage, error) {
		return s.machine.Page(*q.Services, s.here.has), nil
	})
	if err != nil {
		go q.tell(nil, err)
		return
	}
	for _, v := range page.Services {
		stamp(v.Servers)
	}
	send := func() { q.tell(page, nil) }
	keys := page.Keys()
	if len(keys) == 0 {
		go send()
		return
	}
	s.table.put(tableJob{look: func(b ipvs.Backend) {
		if b != nil { // else no service is programmed, and the page says so
			t, err := b.Entries(keys)
			if err != nil {
				s.log.Warn("cannot read the kernel's counters", "error", err)
			}
			page.Read(t)
		}
		go send()
	}})
}

// answerConns reads the kernel's connections, of which there may be millions: for one who asks
// after the other.
func (s *services) answerConns(q inquiry, elsewhere floating) {
	s.conns.Lock()
	defer s.conns.Unlock()
	ctx, cancel := context.WithTimeout(s.bg, connsLimit)
	defer cancel()
	n := ipvs.ConnCounter{ConnQuery: q.Conns.ConnQuery}
	err := s.tuning.in(func() error {
		return kernel.Conns(ctx, func(c ipvs.Conn) {
			if !elsewhere[c.Virtual.Addr()] {
				n.Add(c)
			}
		})
	})
	out := supervisor.Conns{ConnSum: n.Sum(), Cut: errors.Is(err, context.DeadlineExceeded)}
	if out.Cut {
		err = nil
	}
	q.tell(out, err)
}

// say sends an answer to the cluster worker, in parts. Unlike a status it waits for room, since
// nothing repeats it.
func (w *worker) say(id uint64, answer any, why error) {
	if why != nil {
		w.deny(id, why)
		return
	}
	data, err := json.Marshal(answer)
	if err != nil || len(data) > maxAnswer {
		w.deny(id, fmt.Errorf("an answer of %d bytes cannot be sent (%v)", len(data), err))
		return
	}
	m := supervisor.Message{Kind: supervisor.KindAnswer, Worker: w.worker, ID: id}
	ctx, cancel := context.WithTimeout(w.bg, answerLimit)
	defer cancel()
	for !m.Last {
		m.Part++
		n := min(len(data), answerPart)
		m.Data, data = data[:n], data[n:]
		m.Last = len(data) == 0
		for errors.Is(w.conn.Send(m), supervisor.ErrFull) {
			if ctx.Err() != nil {
				return
			}
			pulse.Sleep(ctx, answerPause)
		}
	}
}

func (w *worker) deny(id uint64, why error) {
	_ = w.conn.Send(supervisor.Message{Kind: supervisor.KindAnswer, Worker: w.worker, ID: id, Part: 1,
		Last: true, Error: why.Error()})
}

// Asker asks the worker at the other end of a pair. Its zero value is ready.
type Asker struct {
	mu   sync.Mutex
	last uint64
	open map[uint64]*reply
}

type reply struct {
	part int
	data []byte
	done chan error
}

var errExamining = errors.New("another check of this host is in progress; try again")

// ErrNoAnswer means that the worker is dead, busy, or was started again meanwhile.
var ErrNoAnswer = errors.New("the worker does not answer")

// Ask sends a question and waits for the answer, which it reads into to.
func (a *Asker) Ask(ctx context.Context, send func(supervisor.Message) error, q supervisor.Question,
	to any) error {
	w := &reply{done: make(chan error, 1)}
	a.mu.Lock()
	a.last++
	q.ID = a.last
	if a.open == nil {
		a.open = map[uint64]*reply{}
	}
	a.open[q.ID] = w
	a.mu.Unlock()
	defer func() {
		a.mu.Lock()
		delete(a.open, q.ID)
		a.mu.Unlock()
	}()
	if err := sendParts(ctx, send, q); err != nil {
		return fmt.Errorf("%w: %w", ErrNoAnswer, err)
	}
	select {
	case <-ctx.Done():
		return ErrNoAnswer
	case err := <-w.done:
		if err != nil {
			return err
		}
		return json.Unmarshal(w.data, to)
	}
}

// sendParts sends a question, in parts if it is long. Only then it waits for room.
func sendParts(ctx context.Context, send func(supervisor.Message) error, q supervisor.Question) error {
	for rest := q.Errands; ; {
		n := min(len(rest), answerPart)
		q.Errands, rest = rest[:n], rest[n:]
		q.More = len(rest) > 0
		q.Part++
		err := send(supervisor.Message{Kind: supervisor.KindAsk, Worker: "cluster", Question: &q})
		for errors.Is(err, supervisor.ErrFull) && q.Part > 1 && ctx.Err() == nil {
			pulse.Sleep(ctx, answerPause)
			err = send(supervisor.Message{Kind: supervisor.KindAsk, Worker: "cluster", Question: &q})
		}
		if err != nil || !q.More {
			return err
		}
	}
}

// Take takes a KindAnswer. One that nobody waits for any more, or of which a part is missing, is
// dropped.
func (a *Asker) Take(m supervisor.Message) {
	a.mu.Lock()
	defer a.mu.Unlock()
	w := a.open[m.ID]
	if w == nil {
		return
	}
	w.part++
	switch {
	case m.Error != "":
		w.done <- errors.New(m.Error)
	case m.Part != w.part, len(w.data)+len(m.Data) > maxAnswer:
		w.done <- ErrNoAnswer
	default:
		w.data = append(w.data, m.Data...)
		if !m.Last {
			return
		}
		w.done <- nil
	}
	delete(a.open, m.ID)
}
