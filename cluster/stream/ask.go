package stream

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"time"

	"quorate/cluster"
)

// Bounds of questions and answers.
const (
	MaxQuestion  = 1 << 20
	MaxAnswer    = 4 << 20
	maxQuestions = 64       // of one member that are being answered; more are refused
	maxGathered  = 16 << 20 // bytes of a member's unfinished questions and answers
	maxBudget    = time.Minute
	piece        = 16 << 10 // so that no message delays the next state for long
)

// The first byte of an answer.
const (
	good = iota
	bad  // what follows is the error
	late // who answers saw the deadline before who asks
)

// Errors of Ask.
var (
	// ErrNoLine: there is no line to the member, or its version answers no questions.
	ErrNoLine = errors.New("no connection to that member")
	// ErrBroken: the line ended before the answer was complete. The question may have been
	// answered.
	ErrBroken = errors.New("the connection to that member was lost")
)

// Ask puts a question to a member and waits for the answer.
func (s *Streams) Ask(ctx context.Context, member uint64, question []byte) ([]byte, error) {
	if len(question) > MaxQuestion {
		return nil, fmt.Errorf("the query is too large: it has %d bytes, at most %d are allowed",
			len(question), MaxQuestion)
	}
	s.mu.Lock()
	var l *line
	if p := s.peers[member]; p != nil {
		l = p.line
	}
	s.mu.Unlock()
	if l == nil {
		return nil, ErrNoLine
	}
	return l.ask(ctx, question)
}

// talk is the questions and answers of one line.
type talk struct {
	mu       sync.Mutex
	answers  bool // the other end has said that it answers
	ended    bool
	last     uint32                        // number of our newest question
	asked    map[uint32]chan reply         // ours, by number
	asking   map[uint32]context.CancelFunc // the other end's
	parts    map[partKey][]byte            // what has not arrived completely
	gathered int                           // bytes in parts
	out      []*message
}

type partKey struct {
	kind frameKind
	id   uint32
}

type reply struct {
	data []byte
	err  error
}

// message is on its way out, a piece at a time.
type message struct {
	partKey
	rest []byte
}

func (l *line) ask(ctx context.Context, question []byte) ([]byte, error) {
	t := &l.talk
	t.mu.Lock()
	if t.ended || !t.answers {
		t.mu.Unlock()
		return nil, ErrNoLine
	}
	t.last++
	id, c := t.last, make(chan reply, 1)
	t.asked[id] = c
	budget := uint32(0)
	if end, ok := ctx.Deadline(); ok {
		budget = uint32(max(time.Until(end).Milliseconds(), 1))
	}
	t.send(kindQuestion, id, append(binary.BigEndian.AppendUint32(nil, budget), question...))
	t.mu.Unlock()
	l.wake()
	select {
	case r := <-c:
		return r.data, r.err
	case <-ctx.Done():
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.asked, id)
		t.drop(partKey{kindAnswer, id})
		t.send(kindCancel, id, nil)
		l.wake()
		return nil, ctx.Err()
	}
}

func (t *talk) send(kind frameKind, id uint32, data []byte) {
	t.out = append(t.out, &message{partKey{kind, id}, data})
}

// next takes a piece of the message whose turn it is.
func (t *talk) next() (f frame, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.out) == 0 {
		return f, false
	}
	m := t.out[0]
	t.out = t.out[1:]
	f = frame{kind: m.kind, id: m.id, data: m.rest[:min(len(m.rest), piece)]}
	m.rest = m.rest[len(f.data):]
	if f.more = len(m.rest) > 0; f.more {
		t.out = append(t.out, m)
	}
	return f, true
}

func (t *talk) canAnswer() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.answers = true
}

// gather adds a piece and returns the message when it is complete.
func (t *talk) gather(key partKey, data []byte, more bool) (whole []byte, ok bool, err error) {
	most := MaxAnswer + 1 // with its first byte
	if key.kind == kindQuestion {
		most = MaxQuestion + 4 // with its budget
	}
	if key.kind == kindAnswer && t.asked[key.id] == nil {
		return nil, false, nil // nobody waits any more
	}
	whole = append(t.parts[key], data...)
	t.gathered += len(data)
	if len(whole) > most || t.gathered > maxGathered {
		return nil, false, fmt.Errorf("the member sent too much data at once; the limit "+
			"is %d bytes", min(most, maxGathered))
	}
	if more {
		t.parts[key] = whole
		return nil, false, nil
	}
	t.gathered -= len(whole)
	delete(t.parts, key)
	return whole, true, nil
}

func (t *talk) drop(key partKey) {
	t.gathered -= len(t.parts[key])
	delete(t.parts, key)
}

// heard takes a piece of a question or an answer. An error ends the line.
func (s *Streams) heard(from cluster.Member, l *line, f frame) error {
	t := &l.talk
	key := partKey{f.kind, f.id}
	t.mu.Lock()
	defer t.mu.Unlock()
	if f.kind == kindCancel {
		if cancel := t.asking[f.id]; cancel != nil {
			cancel()
		}
		t.drop(partKey{kindQuestion, f.id})
		return nil
	}
	whole, ok, err := t.gather(key, f.data, f.more)
	if !ok {
		return err
	}
	if f.kind == kindAnswer {
		c := t.asked[f.id]
		delete(t.asked, f.id)
		switch {
		case len(whole) == 0:
			return errors.New("the member sent a malformed reply: it is empty")
		case whole[0] == late:
			c <- reply{err: context.DeadlineExceeded}
		case whole[0] != good:
			c <- reply{err: errors.New(string(whole[1:]))}
		default:
			c <- reply{data: whole[1:]}
		}
		return nil
	}
	switch {
	case len(whole) < 4:
		return errors.New("the member sent a malformed query: it is too short")
	case t.asking[f.id] != nil:
		return fmt.Errorf("duplicate query id %d", f.id)
	case len(t.asking) >= maxQuestions:
		t.send(kindAnswer, f.id, append([]byte{bad}, "too many concurrent queries"...))
		l.wake()
		return nil
	}
	budget := maxBudget
	if ms := binary.BigEndian.Uint32(whole); ms > 0 {
		budget = min(budget, time.Duration(ms)*time.Millisecond)
	}
	ctx, cancel := context.WithTimeout(s.ctx, budget)
	t.asking[f.id] = cancel
	s.wg.Go(func() {
		defer cancel()
		s.answer(ctx, from, l, f.id, whole[4:])
	})
	return nil
}

func (s *Streams) answer(ctx context.Context, from cluster.Member, l *line, id uint32, question []byte) {
	data, err := s.cfg.Answer(ctx, from, l.conn, question)
	if err == nil && len(data) > MaxAnswer {
		err = fmt.Errorf("the member's reply is too large: it has %d bytes, at most "+
			"%d are allowed", len(data), MaxAnswer)
	}
	out := append(make([]byte, 1, len(data)+1), data...)
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		out = []byte{late}
	case err != nil:
		out = append([]byte{bad}, err.Error()...)
	}
	t := &l.talk
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.asking, id)
	if !t.ended && !errors.Is(ctx.Err(), context.Canceled) {
		t.send(kindAnswer, id, out)
		l.wake()
	}
}

// end tells everybody who waits for an answer, and stops what is being answered.
func (t *talk) end() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.ended = true
	for _, c := range t.asked {
		c <- reply{err: ErrBroken}
	}
	for _, cancel := range t.asking {
		cancel()
	}
	t.asked, t.out, t.parts = nil, nil, nil
}
