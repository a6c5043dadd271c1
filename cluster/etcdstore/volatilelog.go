package etcdstore

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"quorate/cluster"
)

// Log is another log of the cluster in the same etcd, for a state machine that changes all the time
// and may be lost: it has its own snapshots and a lease, and no copies on disks. A removed member
// cannot read it any more.
//
// The etcd belongs to a site, with many clusters. So a member writes one entry at a time and rests
// before the next one for several times as long as that took, and stops while the etcd is half
// full.
type Log[M machine] struct {
	replica[M]
	queue chan request

	joined, closed bool // guarded by mu

	usage  usageReader
	looked time.Time
	full   error // as of then
}

type request struct {
	entry func(cluster.RequestID) []byte
	done  func(any, error)
}

// Bounds of what a member writes into a Log.
const (
	leastRest, mostRest = 50 * time.Millisecond, 2 * time.Second // between two entries
	// restFactor is how many times as long as the entry has taken it rests at least.
	restFactor = 4
	// bytesPerSecond is for long entries.
	bytesPerSecond = 512 << 10
	// timeEvery is between two entries which say that time has passed.
	timeEvery = 5 * time.Second
	// queued entries wait at most.
	queued = 64
)

// OpenLog takes part in the log of that name. fresh returns an empty state machine, first the one
// with which to begin if no member has any. The store must stay open for as long.
func OpenLog[M machine](of *Store, name string, fresh, first func() M) (*Log[M], error) {
	a := of.Access()
	a.Prefix, a.Seen = a.Prefix+name+"/", 0
	l := &Log[M]{queue: make(chan request, queued)}
	today := func() (secret, error) {
		of.mu.Lock()
		defer of.mu.Unlock()
		if of.removed {
			return secret{}, errRemoved
		}
		return of.secret.derive(name)
	}
	sec, err := today()
	if err != nil {
		return nil, err
	}
	cfg := Config{Self: of.cfg.Self, Roster: func(cluster.Roster) {}, Poll: of.cfg.Poll,
		SnapshotEvery: 10_000, Logger: of.log.With("log", name), usageInterval: of.cfg.usageInterval}
	l.init(cfg, a, sec, fresh)
	led := func() bool {
		of.mu.Lock()
		defer of.mu.Unlock()
		return of.leader.rev != 0
	}
	l.volatile = &volatile{secret: today, leads: of.leads, led: led, opened: time.Now()}
	l.first = first
	l.usage = usageReader{access: a, log: cfg.Logger}
	l.leaderKey, l.connection = of.leaderKey, of.connection
	l.wg.Go(l.run)
	l.wg.Go(l.write)
	l.wg.Go(l.send)
	l.wg.Go(l.keep)
	return l, nil
}

// Close ends this member's part. Who waits for a change is told.
func (l *Log[M]) Close() error {
	l.end()
	l.mu.Lock()
	l.closed = true
	l.tell()
	l.mu.Unlock()
	for {
		select {
		case r := <-l.queue:
			r.done(nil, cluster.ErrClosed)
		default:
			return nil
		}
	}
}

// View calls read with the state, which must not be kept or changed. changed is closed when there
// is another one, or Joined is.
func (l *Log[M]) View(read func(M)) (changed <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	read(l.keys)
	return l.changed
}

// Joined says that the state is that of all members, and that more can be written.
func (l *Log[M]) Joined() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.joined
}

// Propose has an entry written. It does not wait, and keeps the order of calls. done is called
// once, with what StateMachine.Apply has returned, or why that is not known.
func (l *Log[M]) Propose(entry func(cluster.RequestID) []byte, done func(any, error)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		go done(nil, cluster.ErrClosed)
		return
	}
	select {
	case l.queue <- request{entry, done}:
	default:
		go done(nil, fmt.Errorf("%w: the write queue has no room, because etcd is too slow",
			cluster.ErrFull))
	}
}

// send writes what was proposed, and rests.
func (l *Log[M]) send() {
	for {
		var r request
		select {
		case r = <-l.queue:
		case <-l.ctx.Done():
			return
		}
		began := time.Now()
		b := r.entry(cluster.RequestID{}) // the log has ids of its own
		res, err := any(nil), l.room()
		if err == nil {
			res, err = l.propose(l.ctx, kindCommand, b, 0)
		}
		took := time.Since(began)
		r.done(res, err)
		rest := max(leastRest, restFactor*took, time.Duration(len(b))*time.Second/bytesPerSecond)
		select {
		case <-time.After(min(rest, mostRest)):
		case <-l.ctx.Done():
		}
	}
}

// room says why nothing should be written: when an etcd is full, it is so for all who use it.
func (l *Log[M]) room() error {
	if time.Since(l.looked) < cmp.Or(l.cfg.usageInterval, 10*time.Second) {
		return l.full
	}
	select {
	case <-l.connected:
	default:
		return nil
	}
	ctx, cancel := context.WithTimeout(l.ctx, attemptTime)
	defer cancel()
	u, err := l.usage.read(ctx, l.client.Load())
	if err != nil {
		return err
	}
	was := l.full
	l.looked, l.full = time.Now(), nil
	if u.overHalf() {
		l.full = &cluster.StoreError{Err: cluster.ErrFull,
			Reason: fmt.Sprintf("etcd is using %d MiB of its %d MiB quota; connection sync pauses above "+
				"half of the quota", u.inUse>>20,
				u.quota>>20),
			Todo: "to free space, let etcd discard old revisions: start it with --auto-compaction-retention=5m. " +
				"If it has that option, shorten the retention or raise --quota-backend-bytes"}
	}
	switch {
	case l.full != nil && was == nil:
		l.log.Warn("connection sync writes to etcd are paused", "error", l.full)
	case l.full == nil && was != nil:
		l.log.Info("etcd has free space again")
	}
	return l.full
}

// keep does what falls to the leader of the cluster, and notices what has changed around the log.
func (l *Log[M]) keep() {
	timed, renewed := time.Now(), time.Time{}
	for {
		select {
		case <-l.ctx.Done():
			return
		case <-time.After(time.Second):
		}
		l.mu.Lock()
		in, epoch := l.hasQuorum() && l.volatile.replayed.Load(), l.secret.epoch
		if in != l.joined {
			l.joined = in
			l.tell()
		}
		l.mu.Unlock()
		if !in {
			continue
		}
		if now, err := l.volatile.secret(); err == nil && now.epoch > epoch {
			_, err := l.propose(l.ctx, kindEnd, nil, 0)
			l.log.Info("a member has left; restarting connection sync", "error", err)
			continue
		}
		own := l.leads()
		if own == 0 {
			if l.volatile.led() { // else who leads next tells of this time
				timed = time.Now()
			}
			continue
		}
		if time.Since(timed) >= timeEvery {
			timed = l.elapse(own, timed)
		}
		if time.Since(renewed) > volatileTTL/5 {
			if err := l.renew(); err != nil {
				l.log.Warn("cannot renew the etcd lease for connection sync", "error", err)
				notify(l.behind)
			}
			renewed = time.Now()
		}
		l.compact(own)
	}
}

// elapse writes how much time has passed since last, and returns up to when it was told. Other than
// with the leases of the store, time goes on while the etcd is away.
func (l *Log[M]) elapse(own int64, last time.Time) time.Time {
	passed := min(time.Since(last), time.Hour)
	l.mu.Lock()
	b := l.keys.Elapsed(passed)
	l.mu.Unlock()
	if b == nil {
		return time.Now()
	}
	if _, err := l.propose(l.ctx, kindCommand, b, own); err != nil {
		return last
	}
	return last.Add(passed)
}
