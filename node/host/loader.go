package host

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"quorate/config"
)

// request asks for a configuration: a generation, or whatever load gives.
type request struct {
	apply bool
	gen   int64
}

type loaded struct {
	cfg    *config.Config
	gen    int64
	err    error
	usable bool // err is only worth a report
}

// loader reads and parses in the background. Of several requests the latest counts.
type loader struct {
	w    *worker
	mu   sync.Mutex
	next *request
	kick chan struct{}
	out  chan loaded
}

func (l *loader) ask(r request) {
	l.w.procs.Busy()
	l.mu.Lock()
	l.next = &r
	l.mu.Unlock()
	select {
	case l.kick <- struct{}{}:
	default:
	}
}

func (l *loader) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-l.kick:
		}
		l.mu.Lock()
		r := l.next
		l.next = nil
		l.mu.Unlock()
		if r == nil {
			continue
		}
		got := l.read(*r)
		select {
		case <-ctx.Done():
			return
		case l.out <- got:
		}
	}
}

func (l *loader) read(r request) (got loaded) {
	if !r.apply {
		got.cfg, got.gen, got.err = l.w.load()
		got.usable = got.cfg != nil && got.err != nil && !errors.As(got.err, new(*keyError))
		if got.cfg == nil && got.err == nil {
			got.err = errors.New("no configuration")
		}
		return got
	}
	got.gen = r.gen
	if l.w.gens == nil {
		got.err = fmt.Errorf("cannot load generation %d: this worker has no directory for stored "+
			"generations", r.gen)
		return got
	}
	// A message that waited while this worker was being restarted may be about a generation that
	// is active no more.
	if n, err := l.w.gens.ActiveNumber(); err == nil && n != r.gen {
		got.gen = n
	}
	got.cfg, got.err = l.w.read(got.gen)
	return got
}
