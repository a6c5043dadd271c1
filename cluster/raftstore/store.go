package raftstore

import (
	"context"
	"fmt"
	"time"

	"quorate/cluster"
	"quorate/cluster/view"
)

// Store is the group that keeps cluster.Store: its state is a cluster.Keyspace. All methods may be
// called from several goroutines.
type Store struct {
	*Group
	view.Keys
}

var _ cluster.Store = (*Store)(nil)

// Open starts the member whose store Bootstrap or InitMember has created. When it returns,
// everything that this member knows to be committed is applied, so that LocalRange serves without a
// quorum.
func Open(cfg Config) (*Store, error) {
	cfg.Machine = func() cluster.StateMachine { return cluster.NewKeyspace(cfg.History, cfg.Rules) }
	g, err := OpenGroup(cfg)
	if err != nil {
		return nil, err
	}
	s := &Store{Group: g}
	s.Keys = view.Of(s.view, g.Barrier, g.done, g.stopped)
	return s, nil
}

// view is Group.View of the keys.
func (s *Store) view(read func(*cluster.Machine)) (changed <-chan struct{}) {
	return s.View(func(m cluster.StateMachine) { read(m.(*cluster.Keyspace).Machine) })
}

// Txn returns nil only after the transaction is on the disks of a majority and applied here.
func (s *Store) Txn(ctx context.Context, t cluster.Txn) (cluster.TxnResult, error) {
	var err error
	if s.view(func(m *cluster.Machine) { err = m.Fits(t) }); err != nil {
		return cluster.TxnResult{}, err
	}
	res, err := s.execute(ctx, cluster.Command{Txn: t})
	done, _ := res.(cluster.TxnResult)
	return done, err
}

// Grant implements cluster.Store. For the first lease of a cluster all members must be connected
// and run a program that knows leases.
func (s *Store) Grant(ctx context.Context, ttl time.Duration) (cluster.LeaseID, error) {
	res, err := s.execute(ctx,
		cluster.Command{Lease: cluster.LeaseChange{Kind: cluster.LeaseGrant, Time: ttl}})
	id, _ := res.(cluster.LeaseID)
	return id, err
}

// KeepAlive implements cluster.Store.
func (s *Store) KeepAlive(ctx context.Context, id cluster.LeaseID) error {
	_, err := s.execute(ctx, cluster.Command{Lease: cluster.LeaseChange{Kind: cluster.LeaseKeepAlive,
		ID: id}})
	return err
}

func (s *Store) execute(ctx context.Context, c cluster.Command) (any, error) {
	if err := c.Check(); err != nil {
		return nil, err
	}
	if err := s.readable(c); err != nil {
		return nil, err
	}
	return s.Propose(ctx, func(id cluster.RequestID) []byte {
		c.ID = id
		return c.Encode()
	})
}

// readable refuses a command that an older program among the members would skip. After the first of
// a version there is none: it is kept out, see Group.admit.
func (s *Store) readable(c cluster.Command) error {
	version := 0
	s.view(func(m *cluster.Machine) { version = m.Version() })
	if c.Version() <= version {
		return nil
	}
	for _, m := range s.Status().Members {
		if m.ID != s.cfg.Self.ID && !s.tr.reads(m.ID, c.Version()) {
			return fmt.Errorf("VIP leases are not available yet: %s is not connected, or runs an older version",
				m.Name)
		}
	}
	return nil
}
