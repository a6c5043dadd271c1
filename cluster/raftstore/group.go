package raftstore

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"quorate/cluster"
	"quorate/cluster/replica"
)

// Group is this member's part in a raft group, whatever state the group agrees on. All exported
// methods may be called from several goroutines.
//
// # What a request gets
//
//	ErrNoQuorum  no leader for NoQuorumAfter; then at once, until there is one. The text names who is missing and why.
//	ErrTimeout   handed to a leader and not heard of again, or that leader lost the lead. It may still happen.
//	ErrReadOnly  the disk here is full. Reads go on, and so do the others.
//	ErrFailed    this member has stopped: Status.Failed says why. LocalRange still works.
//
// While the leader is silent for a few heartbeats a request is kept and not handed to it, so that
// most requests survive a change of leader.
type Group struct {
	cfg  Config
	log  *slog.Logger
	disk Disk
	tr   *transport
	ids  idSource

	// The loop works with the replica under mu; others read what it has applied.
	mu      sync.RWMutex
	rep     *replica.Replica
	changed chan struct{} // closed and replaced when the state has changed

	waitMu  sync.Mutex
	waiters map[cluster.RequestID]*waiter

	status atomic.Pointer[cluster.Status]
	lost   atomic.Bool // no leader for NoQuorumAfter
	full   atomic.Pointer[diskError]

	work    chan replica.Event // requests
	recv    chan parcel        // from the network
	reports chan report
	toDisk  chan replica.Save
	saved   chan error // what became of it
	kept    chan error // what became of a Keep
	keeps   sync.WaitGroup
	stored  chan struct{} // closed when nothing more goes to the disk
	done    chan struct{} // closed when nothing more will be applied
	looped  chan struct{} // closed when the loop has returned

	failMu  sync.Mutex
	failure error // why done is closed, nil: by Close

	denyMu  sync.Mutex
	denials []uint64 // members that say that this one was removed

	abrupt    atomic.Bool // Close does not hand over the lead: a test's crash
	closeOnce sync.Once
	closeErr  error

	// The loop's.
	began  time.Time // of the replica's time
	loaded bool      // everything is applied that was there at the start
}

// OpenGroup starts the member whose part Bootstrap, BootstrapGroup or InitMember has created. When
// it returns, everything that this member knows to be committed is applied.
func OpenGroup(cfg Config) (*Group, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	g := &Group{
		cfg: cfg, log: cfg.Logger, disk: cfg.Disk,
		changed: make(chan struct{}),
		waiters: make(map[cluster.RequestID]*waiter),
		work:    make(chan replica.Event, 1024),
		recv:    make(chan parcel, recvQueue),
		reports: make(chan report, 256),
		toDisk:  make(chan replica.Save, 1),
		saved:   make(chan error, 1),
		kept:    make(chan error, 1),
		stored:  make(chan struct{}),
		done:    make(chan struct{}),
		looped:  make(chan struct{}),
	}
	g.ids.prefix = randomID()
	g.tr = newTransport(g)
	if err := g.load(); err != nil {
		g.tr.close()
		return nil, errors.Join(err, cfg.Disk.Close())
	}
	go g.run()
	return g, nil
}

// load reads the disk and brings raft and the machine to where they were.
func (g *Group) load() (err error) {
	l, err := g.disk.Load()
	if err != nil {
		return err
	}
	if l.CutBytes > 0 {
		g.log.Warn("removed an incomplete record from the raft log after a crash; no acknowledged write was lost",
			"file", l.CutFile, "bytes", l.CutBytes)
	}
	if l.Self.ID != 0 && l.Self.ID != g.cfg.Self.ID {
		return fmt.Errorf("the data in %s belongs to member %d (%s), but this host is "+
			"member %d (%s)", g.cfg.Dir, l.Self.ID,
			l.Self.Name, g.cfg.Self.ID, g.cfg.Self.Name)
	}
	g.began = time.Now()
	_, volatile := g.disk.(*memory)
	g.rep, err = replica.New(0, replica.Config{
		Self: g.cfg.Self, Start: g.ids.prefix, Tick: g.cfg.Tick, ElectionTicks: g.cfg.ElectionTicks,
		Jitter: rand.IntN, NoQuorumAfter: g.cfg.NoQuorumAfter,
		SnapshotEvery: g.cfg.SnapshotEvery, SnapshotBytes: g.cfg.SnapshotBytes,
		KeepEntries: g.cfg.KeepEntries,
		Machine:     g.cfg.Machine, Volatile: volatile, Verbose: g.log.Enabled(context.Background(),
			slog.LevelDebug),
	}, replica.State{Snapshot: l.Snapshot, HardState: l.HardState, Entries: l.Entries})
	if err != nil {
		return err
	}
	// Not before the replica knows whether it is fresh, which is said in the hello.
	for _, m := range g.cfg.Seeds {
		if m.ID != 0 && m.ID != g.cfg.Self.ID {
			g.tr.setPeer(m.ID, m.Address, false)
		}
	}
	go g.store()
	defer func() {
		if err != nil {
			close(g.done) // nobody waits for room any more
			close(g.toDisk)
			<-g.stored
			g.keeps.Wait()
		}
	}()
	for all := false; !all; {
		if all, err = g.actions(); err != nil {
			return err
		}
	}
	if err := g.rep.Campaign(); err != nil {
		return err
	}
	// The log may begin with an older list than it ends with, so that this one is the first to be
	// told.
	g.loaded = true
	if r := g.rep.Roster(); len(r.Members) > 0 {
		g.cfg.Roster(*r)
	}
	g.publish()
	return nil
}

// HandleConn serves a connection of another member that the cluster listener has accepted and
// authenticated, if it is for this group. It blocks until the connection ends and closes it.
func (g *Group) HandleConn(conn net.Conn) { g.tr.handle(conn, nil) }

// HandleConn is that for a member of several groups: find returns the one of a name, nil if there
// is none.
func HandleConn(conn net.Conn, find func(group string) *Group) {
	h, err := readHello(conn)
	if err != nil {
		_ = conn.Close()
		return
	}
	g := find(h.Group)
	if g == nil {
		_ = writeJSON(bufio.NewWriter(conn), kindAnswer, answer{Reason: unknownGroup})
		_ = conn.Close()
		return
	}
	g.tr.handle(conn, &h)
}

// Propose has an entry committed that the state machine applies, and returns what came of it here.
// The entry must hold the id: two are never the same.
func (g *Group) Propose(ctx context.Context, entry func(cluster.RequestID) []byte) (any, error) {
	return g.submit(ctx, g.cfg.RequestTimeout, func(id cluster.RequestID, live func() bool) replica.Event {
		return replica.Propose{ID: id, Data: entry(id), Live: live}
	})
}

// View calls read with the state as applied, which must not be kept or changed. changed is closed
// when there is another one. It works also when the group has failed or is closed.
func (g *Group) View(read func(cluster.StateMachine)) (changed <-chan struct{}) {
	g.mu.RLock()
	defer g.mu.RUnlock()
	read(g.rep.State())
	return g.changed
}

// Status never blocks.
func (g *Group) Status() cluster.Status {
	st := *g.status.Load()
	for _, m := range st.Members {
		if m.ID != st.Self.ID && g.tr.unreached(m.ID) {
			st.Unreached = append(st.Unreached, m.ID)
		}
	}
	if why := g.full.Load(); why != nil {
		st.Full = why.Error()
	}
	g.failMu.Lock()
	defer g.failMu.Unlock()
	if g.failure != nil {
		st.Failed = g.failure.Error()
		st.HasQuorum, st.Leader = false, 0
		st.Removed = errors.Is(g.failure, replica.ErrRemoved)
	}
	return st
}

// Close stops the member; if it leads, another takes over first. What was acknowledged is on disk
// anyway.
func (g *Group) Close() error {
	g.closeOnce.Do(func() {
		g.end()
		g.tr.close()
		g.closeErr = g.disk.Close()
	})
	return g.closeErr
}

// end stops the loop.
func (g *Group) end() {
	select {
	case g.work <- replica.Close{}:
	case <-g.done:
	}
	<-g.looped
}

// finish ends the store's work, because of err or, if that is nil, by Close.
func (g *Group) finish(err error) {
	g.failMu.Lock()
	g.failure = err
	g.failMu.Unlock()
	if err != nil {
		g.log.Error("the store has failed and rejects all requests; clusterd will try to reopen it", "error", err)
	}
	close(g.done)
	g.failWaiters(g.stopped(), false)
}

// stopped is the error of every request after done is closed.
func (g *Group) stopped() error {
	g.failMu.Lock()
	defer g.failMu.Unlock()
	if g.failure != nil {
		return fmt.Errorf("%w: %w", cluster.ErrFailed, g.failure)
	}
	return cluster.ErrClosed
}

// electing says that there is no leader but nothing stands in the way of one: a majority sees each
// other. A request that comes now waits for its time-out rather than fail at once.
func (g *Group) electing() bool {
	voters, missing := g.missingVoters()
	return voters-len(missing) > voters/2
}

// missingVoters counts the voters, and describes each one that this member is not connected to.
func (g *Group) missingVoters() (voters int, missing []string) {
	for _, m := range g.Status().Members {
		if m.Learner {
			continue
		}
		voters++
		if ok, why := g.tr.reachable(m.ID); !ok && m.ID != g.cfg.Self.ID {
			missing = append(missing, fmt.Sprintf("%s at %s: %s", m.Name, m.Address, cmp.Or(why, "not connected")))
		}
	}
	return voters, missing
}

// noQuorum explains what is missing, from what this member sees of the others.
func (g *Group) noQuorum() error {
	voters, missing := g.missingVoters()
	reached := voters - len(missing)
	if st := g.Status(); st.Self.Learner || !slices.Contains(st.Members, st.Self) {
		reached++ // this member is counted even if it does not vote
	}
	switch {
	case voters == 0:
		return &cluster.StoreError{Err: cluster.ErrNoQuorum,
			Reason: "this member has not finished joining the cluster",
			Todo:   "repeat the command when the join is complete; to check: clusterctl status"}
	case len(missing) == 0:
		return &cluster.StoreError{Err: cluster.ErrNoQuorum,
			Reason: fmt.Sprintf("all %d voting members are reachable, but no leader has been elected",
				voters),
			Todo: "repeat the command in a moment; if it fails again, run clusterctl status. VRRP keeps " +
				"running meanwhile"}
	}
	return fmt.Errorf("%w: %d of %d members reachable, %d needed (%s)", cluster.ErrNoQuorum, reached, voters,
		voters/2+1, strings.Join(missing, "; "))
}

// idSource makes request ids: random per start, counted within.
type idSource struct {
	prefix uint64
	n      atomic.Uint64
}

func (i *idSource) next() (id cluster.RequestID) {
	binary.BigEndian.PutUint64(id[:8], i.prefix)
	binary.BigEndian.PutUint64(id[8:], i.n.Add(1))
	return id
}

// timeoutError is what a request gets that was given up: no quorum if that is the reason, else the
// outcome is open.
func (g *Group) timeoutError(cause error) error {
	if !g.Status().HasQuorum {
		return fmt.Errorf("%w (%w)", g.noQuorum(), cause)
	}
	if why := g.full.Load(); why != nil { // what others have written cannot be applied here
		cause = why
	}
	return fmt.Errorf("%w (%w)", cluster.ErrTimeout, cause)
}
