package loop

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"sync/atomic"

	"quorate/config"
	"quorate/internal/base/nowait"
	"quorate/node"
)

// FatalError marks an error of Config.Load with which the configuration may run at startup, but is
// refused at a reload.
type FatalError struct{ Err error }

func (e *FatalError) Error() string { return e.Err.Error() }
func (e *FatalError) Unwrap() error { return e.Err }

// request asks for a generation or, without apply, for the result of Config.Load.
type request struct {
	apply bool
	gen   int64
}

type loaded struct {
	cfg    *config.Config
	gen    int64
	err    error
	usable bool // cfg can run despite err
	reload bool // for SIGHUP
}

// loader reads and parses configurations in the background. A new request replaces a pending one.
type loader struct {
	cfg   Config
	ahead atomic.Pointer[staged] // until it is applied
	next  atomic.Pointer[request]
	kick  chan struct{}
	out   chan loaded
}

func newLoader(cfg Config) *loader {
	return &loader{cfg: cfg, kick: make(chan struct{}, 1), out: make(chan loaded)}
}

func (l *loader) ask(r request) {
	l.cfg.Procs.Busy()
	l.next.Store(&r)
	nowait.Signal(l.kick)
}

func (l *loader) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-l.kick:
		}
		r := l.next.Swap(nil)
		if r == nil {
			continue
		}
		if l.cfg.GCPercent != 0 { // a collection would delay the change; releaseMemory collects later
			debug.SetGCPercent(max(l.cfg.GCPercent, 100))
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
		got.reload = true
		got.cfg, got.gen, got.err = l.cfg.Load()
		got.usable = got.cfg != nil && got.err != nil && !errors.As(got.err, new(*FatalError))
		if got.cfg == nil && got.err == nil {
			got.err = errors.New("no configuration")
		}
		return got
	}
	got.gen = r.gen
	if l.cfg.Generations == nil {
		got.err = fmt.Errorf("cannot load configuration generation %d: internal error: this worker was "+
			"started without a state directory", r.gen)
		return got
	}
	// A message that was queued during a restart may name a generation that is no longer active.
	if n, err := l.cfg.Generations.ActiveNumber(); err == nil && n != r.gen {
		got.gen = n
	}
	if local, _ := l.cfg.Generations.LocalConfig(); local != nil { // the status reports an unreadable one
		got.cfg, got.err = l.cfg.Parse(local.Content)
	} else {
		got.cfg, got.err = l.generation(got.gen)
	}
	return got
}

// staged is a configuration whose adverts are accepted before it is applied.
type staged struct {
	cfg  *config.Config
	hash string // of its generation
}

// stage reads a staged generation, or clears it if n is 0. A failure is tolerable: members then
// reject each other's adverts while their address lists differ.
func (l *loader) stage(n int64) (cfg *config.Config, ok bool) {
	l.ahead.Store(nil)
	if n == 0 {
		return nil, true
	}
	g, err := l.cfg.Generations.Staged().LoadSaved(n)
	if err == nil {
		cfg, err = l.cfg.Parse(g)
	}
	if err != nil {
		l.cfg.Log.Warn("cannot load the configuration that is being pushed", "generation", n, "error", err)
		return nil, false
	}
	l.ahead.Store(&staged{cfg, g.Hash})
	return cfg, true
}

// generation returns the configuration of generation n, reusing the staged one if it is the same.
func (l *loader) generation(n int64) (*config.Config, error) {
	if s := l.ahead.Swap(nil); s != nil {
		if g, err := l.cfg.Generations.Head(n); err == nil && g.Hash == s.hash && g.MadeFor(l.cfg.Generations.Self) {
			return s.cfg, nil
		}
	}
	return l.parse(n)
}

// parse reads generation n from the disk.
func (l *loader) parse(n int64) (*config.Config, error) {
	g, err := l.cfg.Generations.LoadSaved(n)
	if err != nil {
		return nil, err
	}
	return l.cfg.Parse(g)
}

// PreviousConfigs reads the older generations that other members last reported running. It skips
// those that cannot be read.
func (l *Loop) PreviousConfigs(others []node.Neighbour) (list []node.Former) {
	if l.cfg.Generations == nil {
		return nil
	}
	active, err := l.cfg.Generations.ActiveNumber()
	if err != nil {
		return nil
	}
	for _, o := range others {
		if o.Generation == 0 || o.Generation >= active || slices.ContainsFunc(list,
			func(f node.Former) bool { return f.Generation == o.Generation }) {
			continue
		}
		cfg, err := l.loader.parse(o.Generation)
		if err != nil {
			l.cfg.Log.Warn("cannot load the older generation that another director still runs. Adverts "+
				"from that director may therefore be rejected, causing a split brain",
				"member", o.Name, "generation", o.Generation, "error", err)
			continue
		}
		list = append(list, node.Former{Generation: o.Generation, Config: cfg})
	}
	return list
}
