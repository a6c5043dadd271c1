package etcdstore

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"quorate/cluster"
	"quorate/cluster/view"
)

// Config says what a member's store needs.
type Config struct {
	Dir  string // where Create or Join has left this member's copy
	Self cluster.Member
	Key  ed25519.PrivateKey // that of Self.Key
	// Former are keys that this member had before. What it has not read yet may be encrypted for
	// them.
	Former []ed25519.PrivateKey
	// Rules say what may be written. nil: everything.
	Rules cluster.Rules
	// Roster, if set, is told the member list before Open returns, if it is known, and whenever it
	// has changed. It must not wait for the store.
	Roster  func(cluster.Roster)
	History cluster.HistoryLimit
	Logger  *slog.Logger // nil discards

	// SnapshotEvery, 1,000: entries between snapshots.
	SnapshotEvery uint64
	// Poll, one minute: how often the etcd is asked for what a watch may have missed. After five
	// minutes without a request it would want the password again.
	Poll time.Duration
	// LeaderTTL, 20 s: for how long a member that has died leads, unless there are leases (leaderSilence).
	LeaderTTL time.Duration

	usageInterval time.Duration // between two checks of how full the etcd is; tests shorten it
}

// Store is a member's part in a cluster that keeps its state in an etcd. It implements
// cluster.Store; all methods may be called from several goroutines.
type Store struct {
	view.Keys
	replica[*cluster.Keyspace]

	saving sync.Mutex // held while the copy is written; it precedes mu
	saved  Access     // for the copy: differs from access after SetCredentials
}

var _ cluster.Store = (*Store)(nil)

// Open starts the member whose copy is in cfg.Dir. It does not wait for the etcd: LocalRange serves
// what the copy has.
func Open(cfg Config) (*Store, error) {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.Roster == nil {
		cfg.Roster = func(cluster.Roster) {}
	}
	cfg.SnapshotEvery = cmp.Or(cfg.SnapshotEvery, 1000+cfg.Self.ID%250) // clusters that share an etcd take turns
	cfg.Poll = cmp.Or(cfg.Poll, time.Minute)
	cfg.LeaderTTL = cmp.Or(cfg.LeaderTTL, 20*time.Second)
	fresh := func() *cluster.Keyspace { return cluster.NewKeyspace(cfg.History, cfg.Rules) }
	keys := fresh()
	c, err := readCopy(cfg.Dir, keys)
	if err != nil {
		return nil, err
	}
	if c.Self != cfg.Self.ID {
		return nil, fmt.Errorf("the copy of the store in %s belongs to member %d, but this host is member %d "+
			"(%s)", cfg.Dir, c.Self, cfg.Self.ID,
			cfg.Self.Name)
	}
	sec, err := newSecret(c.Access.Epoch, c.Access.Secret)
	if err != nil {
		return nil, err
	}
	s := &Store{saved: c.Access}
	s.connection = newConnection(c.Access)
	s.init(cfg, c.Access, sec, fresh)
	s.state, s.keys = c.State, keys
	s.Keys = view.Of(s.view, s.Barrier, s.ctx.Done(), func() error { return cluster.ErrClosed })
	if len(s.Roster.Members) > 0 {
		cfg.Roster(s.Roster)
	}
	s.start()
	s.wg.Go(s.save)
	return s, nil
}

// Close hands over the lead and writes this member's copy.
func (s *Store) Close() error {
	s.end()
	return s.saveNow()
}

func (s *Store) view(read func(*cluster.Machine)) <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	read(s.keys.Machine)
	return s.changed
}

// Txn implements cluster.Store.
func (s *Store) Txn(ctx context.Context, t cluster.Txn) (cluster.TxnResult, error) {
	s.mu.Lock()
	err := s.keys.Fits(t)
	s.mu.Unlock()
	if err != nil {
		return cluster.TxnResult{}, err
	}
	res, err := s.execute(ctx, cluster.Command{Txn: t})
	done, _ := res.(cluster.TxnResult)
	return done, err
}

// Grant implements cluster.Store.
func (s *Store) Grant(ctx context.Context, ttl time.Duration) (cluster.LeaseID, error) {
	res, err := s.changeLease(ctx, cluster.LeaseChange{Kind: cluster.LeaseGrant, Time: ttl})
	id, _ := res.(cluster.LeaseID)
	return id, err
}

// KeepAlive implements cluster.Store.
func (s *Store) KeepAlive(ctx context.Context, id cluster.LeaseID) error {
	_, err := s.changeLease(ctx, cluster.LeaseChange{Kind: cluster.LeaseKeepAlive, ID: id})
	if err == nil && s.leads() != 0 {
		// A renewed lease starts at the next LeaseElapse. If this member dies first, that comes seconds late.
		notify(s.renewed)
	}
	return err
}

func (s *Store) changeLease(ctx context.Context, l cluster.LeaseChange) (any, error) {
	return s.execute(ctx, cluster.Command{Lease: l})
}

// execute has a command written. One that does not come from the leader is judged as the leader's
// would be in other stores: here, since its author is who writes it.
func (s *Store) execute(ctx context.Context, c cluster.Command) (any, error) {
	if err := c.Check(); err != nil {
		return nil, err
	}
	b := c.Encode()
	if s.leads() == 0 {
		s.mu.Lock()
		err := s.keys.Check(cluster.Entry{Data: b, By: &s.cfg.Self, Members: s.Roster.Members})
		s.mu.Unlock()
		if err != nil {
			return nil, err
		}
	}
	return s.propose(ctx, kindCommand, b, 0)
}
