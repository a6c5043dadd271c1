package flows

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"quorate/cluster"
	"quorate/cluster/flows"
	"quorate/cluster/raftstore"
	"quorate/internal/base/pulse"
)

// GroupConfig says how a director takes part in the raft group.
type GroupConfig struct {
	Self string // the director's name
	// Store returns the durable store, nil while it is not open or not all members understand what
	// is written there.
	Store func() cluster.Store
	// Dial connects to the cluster listener of another director, and makes sure that it answers.
	Dial func(ctx context.Context, director string) (net.Conn, error)
	// Whose says which director is at the other end of an incoming connection.
	Whose func(net.Conn) (director string, err error)
	// Templates is the file with the persistence templates, for when all directors have been down;
	// empty: there is none.
	Templates string
	Logger    *slog.Logger // nil discards
}

// Group is the Log in a raft group of the directors themselves, which needs no disk. A
// flows.Former says which one that is at present.
type Group struct {
	cfg   GroupConfig
	log   *slog.Logger
	seed  uint64
	began time.Time
	stop  context.CancelFunc
	ended sync.WaitGroup
	wake  chan struct{}

	mu      sync.Mutex
	open    *raftstore.Group // nil: none
	number  uint64           // of that
	joined  bool             // it has the whole table
	works   bool             // and has a majority
	shown   *raftstore.Group // has the last table that was whole
	changed chan struct{}
	closing sync.WaitGroup // of groups that were left

	// The loop's.
	former    *flows.Former
	formation flows.Formation
	modRev    int64 // of that
	said      string
	workedAt  time.Time // when the group did last
	templates templates
}

var _ Log = (*Group)(nil)

// OpenGroup has a director take part until Close. Nothing here waits for the others.
func OpenGroup(cfg GroupConfig) *Group {
	ctx, stop := context.WithCancel(context.Background())
	g := &Group{cfg: cfg, log: cfg.Logger, seed: rand.Uint64(), began: time.Now().Add(-time.Second),
		stop: stop,
		wake: make(chan struct{}, 1), changed: make(chan struct{})}
	if g.log == nil {
		g.log = slog.New(slog.DiscardHandler)
	}
	g.templates = templates{file: cfg.Templates, log: g.log}
	g.former = flows.NewFormer(cfg.Self, func() uint64 { return rand.Uint64()>>1 + 1 })
	g.ended.Go(func() { g.watch(ctx) })
	g.ended.Go(func() { g.run(ctx) })
	return g
}

// Find returns the group of that name, for raftstore.HandleConn; nil if this director is not in it.
func (g *Group) Find(name string) *raftstore.Group {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.open == nil || name != nameOf(g.number) {
		return nil
	}
	return g.open
}

func nameOf(group uint64) string { return fmt.Sprintf("flows %x", group) }

// Status is that of the present group; ok is false if there is none.
func (g *Group) Status() (st cluster.Status, ok bool) {
	g.mu.Lock()
	open := g.open
	g.mu.Unlock()
	if open == nil {
		return st, false
	}
	return open.Status(), true
}

// Propose implements Log.
func (g *Group) Propose(entry func(cluster.RequestID) []byte, done func(any, error)) {
	g.mu.Lock()
	open := g.open
	g.mu.Unlock()
	if open == nil {
		go done(nil, cluster.ErrNoQuorum)
		return
	}
	open.Start(entry, done)
}

// View implements Log.
func (g *Group) View(read func(*flows.Table)) (changed <-chan struct{}) {
	g.mu.Lock()
	shown, changed := g.shown, g.changed // before it is read: what comes later is told
	g.mu.Unlock()
	if shown == nil {
		read(flows.NewTable(g.seed))
		return changed
	}
	shown.View(func(m cluster.StateMachine) { read(m.(*flows.Table)) })
	return changed
}

// Joined implements Log.
func (g *Group) Joined() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.works
}

// Barrier implements Log.
func (g *Group) Barrier(ctx context.Context) error {
	g.mu.Lock()
	open, joined := g.open, g.joined
	g.mu.Unlock()
	if !joined { // View has the table of another group
		return cluster.ErrNoQuorum
	}
	return open.Barrier(ctx)
}

// Close implements Log.
func (g *Group) Close() error {
	g.stop()
	g.ended.Wait()
	g.templates.save(g)
	g.leave()
	g.closing.Wait()
	g.tell()
	return nil
}

// tell says that there is something new to View.
func (g *Group) tell() {
	g.mu.Lock()
	defer g.mu.Unlock()
	close(g.changed)
	g.changed = make(chan struct{})
}

func (g *Group) nudge() {
	select {
	case g.wake <- struct{}{}:
	default:
	}
}

const (
	look = time.Second
	// soon is when it is looked again after something has changed: much follows from each other.
	soon = 10 * time.Millisecond
)

// watch nudges the loop when the formation has changed.
func (g *Group) watch(ctx context.Context) {
	for ctx.Err() == nil {
		if st := g.cfg.Store(); st != nil {
			w := st.Watch(flows.KeyGroup, 0)
			g.nudge()
			for {
				if _, err := w.Next(ctx); err != nil {
					break
				}
				g.nudge()
			}
			w.Close()
		}
		pulse.Sleep(ctx, pulse.Next(look))
	}
}

func (g *Group) run(ctx context.Context) {
	wait := soon
	timer := time.NewTimer(wait)
	defer timer.Stop()
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
			return
		case <-g.wake:
			wait = soon
		case <-timer.C:
			wait = min(2*wait, look)
		}
		if wait < look {
			timer.Reset(wait)
		} else {
			timer.Reset(pulse.Next(look))
		}
		g.join(ctx)
		if g.check() {
			g.workedAt = time.Now()
		}
		if time.Since(g.templates.at) >= saveEvery {
			g.templates.save(g)
		}
		st := g.cfg.Store()
		if st == nil || !st.Status().HasQuorum {
			continue
		}
		for _, t := range g.former.Step(time.Since(g.began), g.sight(st)) {
			if err := g.do(ctx, st, t); err != nil && ctx.Err() == nil && err.Error() != g.said {
				g.said = err.Error()
				g.log.Info("cannot finish setting up connection sync; retrying", "error", err)
			}
			g.nudge()
		}
	}
}

// check notices whether the group works. Each change is told, however short it was.
func (g *Group) check() (works bool) {
	g.mu.Lock()
	works = g.joined && g.open.Status().HasQuorum
	news := works != g.works
	g.works = works
	g.mu.Unlock()
	if news {
		g.tell()
	}
	return works
}

// join notices that the table of the group is here.
func (g *Group) join(ctx context.Context) {
	g.mu.Lock()
	open, joined := g.open, g.joined
	g.mu.Unlock()
	if joined || open == nil || !open.Status().HasQuorum {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 2*look)
	defer cancel()
	if open.Barrier(ctx) != nil {
		return
	}
	g.closing.Wait() // a table in whose place there is another one does not change any more
	g.mu.Lock()
	g.joined, g.shown = true, open
	g.mu.Unlock()
	g.tell()
}

func (g *Group) sight(st cluster.Store) flows.Sight {
	if kv, _ := cluster.LocalKey(st, flows.KeyGroup); kv.ModRev != g.modRev {
		g.modRev, g.formation = kv.ModRev, flows.Formation{}
		if err := json.Unmarshal(kv.Value, &g.formation); err != nil && kv.ModRev != 0 {
			g.log.Error("cannot read the connection sync member list", "error", err)
		}
	}
	s := flows.Sight{Formation: g.formation}
	status := st.Status()
	for _, m := range status.Members {
		if m.Witness {
			continue
		}
		s.Directors = append(s.Directors, m.Name)
		if slices.Contains(status.Unreached, m.ID) {
			s.Silent = append(s.Silent, m.Name)
		}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.open != nil {
		s.Open, s.Group, s.Joined = g.number, g.open.Status(), g.joined
	}
	return s
}

func (g *Group) do(ctx context.Context, st cluster.Store, t flows.Task) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	switch t := t.(type) {
	case flows.Write:
		_, err := st.Txn(ctx, cluster.CompareAndSwap(flows.KeyGroup, g.modRev, t.Formation))
		return err
	case flows.Enter:
		return g.enter(t)
	case flows.Admit:
		return g.open.AddMember(ctx, t.Member)
	case flows.Dismiss:
		return g.open.RemoveMember(ctx, t.ID)
	}
	return nil
}

// leave ends this director's part in the open group. It may take a moment to hand over.
func (g *Group) leave() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if old := g.open; old != nil {
		g.open, g.joined = nil, false
		g.closing.Go(func() { _ = old.Close() })
	}
}

func (g *Group) enter(t flows.Enter) (err error) {
	g.leave()
	self, disk := flows.MemberOf(g.cfg.Self, t.ID), raftstore.Blank()
	g.mu.Lock()
	shown := g.shown
	g.mu.Unlock()
	if t.First {
		if shown == nil {
			disk, err = raftstore.Begin(t.Group, self, g.templates.begin(g.seed))
		} else {
			g.View(func(now *flows.Table) { disk, err = raftstore.Begin(t.Group, self, g.aged(now)) })
		}
		if err != nil {
			return err
		}
	}
	open, err := raftstore.OpenGroup(raftstore.Config{
		Group: nameOf(t.Group), Self: self, Disk: disk, Logger: g.log,
		Machine: func() cluster.StateMachine { return flows.NewTable(g.seed) },
		Dial: func(ctx context.Context, _ uint64, name string) (net.Conn, error) {
			return g.cfg.Dial(ctx, name)
		},
		Authorize: g.authorize,
		Roster:    func(raftstore.Roster) { g.nudge() },
		Changed:   g.tell,
	})
	if err != nil {
		return err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.open, g.number = open, t.Group
	return nil
}

// aged returns the table as it is now. Its clock was stopped while there was no majority.
func (g *Group) aged(was *flows.Table) *flows.Table {
	t, err := was.Aged(time.Since(g.workedAt))
	if err != nil {
		g.log.Error("internal error: cannot copy the synced connections; restarting connection sync with "+
			"an empty table", "error", err)
		return flows.NewTable(g.seed)
	}
	return t
}

// authorize lets each director speak for its present life only.
func (g *Group) authorize(c net.Conn, claimed cluster.Member) (address string, err error) {
	name, err := g.cfg.Whose(c)
	if err != nil {
		return "", err
	}
	st := g.cfg.Store()
	if st == nil {
		return "", errors.New("the store is not open")
	}
	var fm flows.Formation
	kv, _ := cluster.LocalKey(st, flows.KeyGroup)
	if err := json.Unmarshal(kv.Value, &fm); err != nil {
		return "", err
	}
	if claimed.Name != name || claimed.ID != fm.Lives[name].ID {
		return "", fmt.Errorf("this peer does not recognise the connection sync ID of %[1]s, probably "+
			"because %[1]s has just restarted", name)
	}
	return name, nil
}
