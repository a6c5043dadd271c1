package query

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"sync/atomic"
	"time"

	"quorate/checker/probe"
	"quorate/config"
	"quorate/internal/base/pulse"
	"quorate/internal/program/control"
	"quorate/internal/program/scriptpolicy"
	"quorate/node/host/judge"
	"quorate/node/host/netns"
	"quorate/node/host/supervisor"
)

const (
	maxErrands   = 32 << 20 // bytes; ten thousand MISC_CHECKs need about 3 MB
	maxWaiting   = 8        // questions
	maxPings     = 64       // at a time
	maxAnswer    = 8 << 20
	retryDelay   = 2 * time.Millisecond // between attempts while the receiver's queue is full
	replyTimeout = 2 * time.Second
	maxPingTime  = 5 * time.Second
)

// PartSize is the number of bytes of a query or reply in one message, before base64.
const PartSize = 40 << 10

// Server is a worker's end of the protocol.
type Server struct {
	ctx       context.Context
	log       *slog.Logger
	conn      *supervisor.Conn
	name      string
	policy    *scriptpolicy.Policy
	question  assembler
	questions chan control.Question
	pings     atomic.Int32
}

// NewServer returns a Server that replies on conn in the name of a worker, until ctx ends.
func NewServer(ctx context.Context, log *slog.Logger, conn *supervisor.Conn, name string,
	policy *scriptpolicy.Policy) *Server {
	return &Server{ctx: ctx, log: log, conn: conn, name: name, policy: policy,
		questions: make(chan control.Question, maxWaiting)}
}

// assembler joins the parts of a query. A new query discards an incomplete one.
type assembler struct{ control.Question }

func (g *assembler) add(q control.Question) (whole bool, err error) {
	switch {
	case q.Part <= 1:
		g.Question = q
	case q.ID != g.ID || q.Part != g.Part+1:
		return false, errors.New("the query is incomplete")
	case len(g.Errands)+len(q.Errands) > maxErrands:
		return false, fmt.Errorf("the request is too large (the limit is %d bytes)", maxErrands)
	default:
		g.Part, g.Errands = q.Part, append(g.Errands, q.Errands...)
	}
	return !q.More, nil
}

// Ask accepts a query about the host, or one part of it. It does not wait for the answer, which may
// need disk access. Only one goroutine may call it.
func (s *Server) Ask(q control.Question) {
	if q.Ping != nil { // slow but cheap, so it bypasses the queue
		if s.pings.Add(1) > maxPings {
			s.pings.Add(-1)
			s.Deny(q.ID, errors.New("too many ping tests are running at once; try again"))
			return
		}
		go func() {
			defer s.pings.Add(-1)
			ctx, cancel := context.WithTimeout(s.ctx, min(q.Ping.Within, maxPingTime))
			defer cancel()
			s.Answer(q.ID, func() (any, error) { return probe.Echo(ctx, q.Ping.Addr) })
		}()
		return
	}
	whole, err := s.question.add(q)
	if err == nil && whole {
		select {
		case s.questions <- s.question.Question:
		default:
			err = errors.New("too many concurrent queries")
		}
	}
	if whole || err != nil {
		s.question = assembler{}
	}
	if err != nil {
		s.Deny(q.ID, err)
	}
}

// Run answers queued queries, one at a time, until the context ends.
func (s *Server) Run() {
	for {
		select {
		case <-s.ctx.Done():
			return
		case q := <-s.questions:
			s.Answer(q.ID, func() (any, error) { return s.aboutHost(q) })
		}
	}
}

// Answer replies to a query with the result of f.
func (s *Server) Answer(id uint64, f func() (any, error)) {
	answer, err := Guard(s.log, f)
	s.Reply(id, answer, err)
}

// Guard calls f and turns a panic into an error, so that an unexpected query cannot end the worker.
func Guard[T any](log *slog.Logger, f func() (T, error)) (answer T, err error) {
	defer func() {
		if p := recover(); p != nil {
			log.Error("cannot answer a query; please report this bug", "panic", p, "stack",
				string(debug.Stack()))
			err = fmt.Errorf("cannot answer the query: %v", p)
		}
	}()
	return f()
}

func (s *Server) aboutHost(q control.Question) (any, error) {
	if q.Networks != nil {
		if name := *q.Networks; name != "" && !config.NamespaceName(name) {
			return nil, fmt.Errorf("%q is not a valid network namespace name", name)
		}
		return netns.Networks(*q.Networks)
	}
	var e judge.Errands
	if err := json.Unmarshal(q.Errands, &e); err != nil {
		return nil, err
	}
	if err := e.Check(); err != nil {
		return nil, err
	}
	if len(e.Try) > 0 {
		return s.try(e)
	}
	if e.Digests {
		return judge.Digests(e, s.policy), nil
	}
	return judge.Lacking(e, s.policy, judge.AnyDirector), nil
}

// Reply sends an answer in parts, or the error why. Unlike a status it is never repeated, so Reply
// waits for room in the queue.
func (s *Server) Reply(id uint64, answer any, why error) {
	if why != nil {
		s.Deny(id, why)
		return
	}
	data, err := json.Marshal(answer)
	if len(data) > maxAnswer {
		err = fmt.Errorf("it is too large (%d bytes)", len(data))
	}
	if err != nil {
		s.Deny(id, fmt.Errorf("cannot send the answer to the query: %w", err))
		return
	}
	m := supervisor.Message{Kind: supervisor.KindAnswer, Worker: s.name, ID: id}
	ctx, cancel := context.WithTimeout(s.ctx, replyTimeout)
	defer cancel()
	for !m.Last {
		m.Part++
		n := min(len(data), PartSize)
		m.Data, data = data[:n], data[n:]
		m.Last = len(data) == 0
		for errors.Is(s.conn.Send(m), supervisor.ErrFull) {
			if ctx.Err() != nil {
				return
			}
			pulse.Sleep(ctx, retryDelay)
		}
	}
}

// Deny replies with an error.
func (s *Server) Deny(id uint64, why error) {
	_ = s.conn.Send(supervisor.Message{Kind: supervisor.KindAnswer, Worker: s.name, ID: id, Part: 1,
		Last: true, Error: why.Error()})
}
