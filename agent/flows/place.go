package flows

import (
	"context"
	"log/slog"
	"sync"

	"quorate/cluster"
	"quorate/cluster/etcdstore"
	"quorate/cluster/flows"
	"quorate/cluster/raftstore"
	"quorate/internal/base/pulse"
)

// Place is the Log where the cluster's store is: in a raft group of the directors, or in their
// etcd. It changes when the store moves from one to the other, and begins anew then.
type Place struct {
	cfg   GroupConfig
	stop  context.CancelFunc
	ended sync.WaitGroup

	mu      sync.Mutex
	now     Log              // nil: the store has not been open yet
	etcd    *etcdstore.Store // whose log that is; nil: a Group
	blank   *flows.Table
	changed chan struct{}
}

var _ Log = (*Place)(nil)

// OpenPlace takes part where the others are.
func OpenPlace(cfg GroupConfig) *Place {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	ctx, stop := context.WithCancel(context.Background())
	p := &Place{cfg: cfg, stop: stop, blank: flows.NewTable(0), changed: make(chan struct{})}
	p.move()
	p.ended.Go(func() { pulse.Every(ctx, look, p.move) })
	return p
}

// Find returns the group of that name, see Group.
func (p *Place) Find(name string) *raftstore.Group {
	now, _ := p.current()
	if g, ok := now.(*Group); ok {
		return g.Find(name)
	}
	return nil
}

// move changes to another Log if there is another store.
func (p *Place) move() {
	st := p.cfg.Store()
	if st == nil {
		return
	}
	etcd, isEtcd := st.(*etcdstore.Store)
	p.mu.Lock()
	old, was := p.now, p.etcd
	p.mu.Unlock()
	if old != nil && etcd == was {
		return
	}
	var next Log
	if isEtcd {
		var err error
		if next, err = openEtcd(etcd, p.cfg.Templates, p.cfg.Logger); err != nil {
			p.cfg.Logger.Info("cannot sync connections through etcd; retrying", "error", err)
			return
		}
	} else {
		next = OpenGroup(p.cfg)
	}
	p.mu.Lock()
	p.now, p.etcd = next, etcd
	close(p.changed)
	p.changed = make(chan struct{})
	p.mu.Unlock()
	if old != nil {
		_ = old.Close()
	}
}

func (p *Place) current() (Log, <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.now, p.changed
}

// Propose implements Log.
func (p *Place) Propose(entry func(cluster.RequestID) []byte, done func(any, error)) {
	if now, _ := p.current(); now != nil {
		now.Propose(entry, done)
		return
	}
	go done(nil, cluster.ErrNoQuorum)
}

// View implements Log.
func (p *Place) View(read func(*flows.Table)) (changed <-chan struct{}) {
	now, moved := p.current()
	if now == nil {
		read(p.blank)
		return moved
	}
	changed = now.View(read)
	select {
	case <-moved: // it was closed, and may have told of that before
		return moved
	default:
		return changed
	}
}

// Joined implements Log.
func (p *Place) Joined() bool {
	now, _ := p.current()
	return now != nil && now.Joined()
}

// Barrier implements Log.
func (p *Place) Barrier(ctx context.Context) error {
	now, _ := p.current()
	if now == nil {
		return cluster.ErrNoQuorum
	}
	return now.Barrier(ctx)
}

// Close implements Log.
func (p *Place) Close() error {
	p.stop()
	p.ended.Wait()
	if p.now == nil {
		return nil
	}
	return p.now.Close()
}
