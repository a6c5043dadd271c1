package etcdstore

import (
	"context"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// volatile is what is different in a log whose state may be lost. Its keys end with a lease unless
// the cluster's leader renews that. A member that does not find the log, or cannot use it, begins
// it anew with what it has itself.
type volatile struct {
	secret func() (secret, error) // with which a new log is sealed
	leads  func() int64           // see replica.leads
	led    func() bool            // somebody leads

	opened time.Time
	was    bool  // this member has been in the log; for who has the turn, as what follows
	lost   int   // so often in a row the log did not lead on from the snapshot
	head   int64 // revision of the head that was used last

	replayed atomic.Bool // this member has reached the end of the log since it last took a snapshot
}

const (
	// volatileTTL is how long a log without a cluster stays in the etcd.
	volatileTTL = 5 * time.Minute
	// leastVolatile is leastLog for such a log, which may grow so much in a few seconds.
	leastVolatile = 2 << 20
	// patience is how long a member that has nothing leaves it to others to begin a log.
	patience = 5 * time.Second
)

// errPatience: others are about to begin the log, or this member has not heard yet of its secret.
var errPatience = errors.New("connection sync through etcd is restarting")

// derive is the secret of another log of the cluster.
func (s secret) derive(name string) (secret, error) {
	raw, err := hkdf.Key(sha256.New, s.raw, nil, "quorate log "+name, secretBytes)
	if err != nil {
		return secret{}, err
	}
	return newSecret(s.epoch, raw)
}

// settle brings a member of a volatile log forward after an error of advance, whatever that takes.
// The caller holds the turn.
func (s *replica[M]) settle(ctx context.Context, err error) error {
	v, wrongs := s.volatile, 0
	for range 8 {
		var w *wrongError
		if errors.As(err, &w) {
			wrongs++
		} else if !errors.Is(err, errBehind) {
			break
		}
		if err = s.resume(ctx, wrongs > 1 || v.lost > 1); err == nil {
			err = s.advance(ctx)
		}
	}
	switch {
	case err == nil:
		v.was, v.lost = true, 0
		v.replayed.Store(true)
	case errors.Is(err, errBehind):
		v.lost++
		err = errPatience
	}
	return err
}

// resume takes the latest snapshot or, if there is none that can be used, begins the log anew.
// useless says that the last one was of no use.
func (s *replica[M]) resume(ctx context.Context, useless bool) error {
	now, err := s.volatile.secret()
	if err != nil {
		return err
	}
	kv, err := s.get(ctx, s.access.Prefix+keyHead)
	if err != nil {
		return err
	}
	epoch := uint32(0)
	if kv != nil {
		epoch, _ = epochOf(kv.Value)
	}
	s.mu.Lock()
	s.At, s.secret = position{}, now
	s.volatile.replayed.Store(false)
	s.mu.Unlock()
	switch {
	case epoch > now.epoch:
		return errPatience
	case epoch == now.epoch && !(useless && kv.ModRevision == s.volatile.head):
		s.volatile.head = kv.ModRevision
		s.lease.Store(kv.Lease)
		return s.leap(ctx)
	case !s.volatile.was && time.Since(s.volatile.opened) < patience:
		return errPatience
	}
	if !s.volatile.was {
		first := s.first()
		s.mu.Lock()
		s.keys = first
		s.mu.Unlock()
	}
	return s.begin(ctx, kv.GetModRevision())
}

// begin writes what this member has as the beginning of a new log. old is the revision of the head
// of the one that it replaces, if there is one. errBehind: somebody else was faster.
func (s *replica[M]) begin(ctx context.Context, old int64) error {
	l, err := s.client.Load().Grant(ctx, int64(volatileTTL/time.Second))
	if err != nil {
		return err
	}
	s.lease.Store(int64(l.ID))
	s.mu.Lock()
	freeze := s.keys.Freeze()
	s.mu.Unlock()
	content := freeze()
	chain := sha256.Sum256(content)
	h := headValue{State: state{At: position{Chain: chain[:]}},
		Pieces: fmt.Sprintf("%s-%x/", s.key(keySnap, 0), l.ID)}
	if h.Count, err = s.putPieces(ctx, s.secret, h.Pieces, content); err != nil {
		s.release(l.ID)
		return err
	}
	b, err := json.Marshal(h)
	if err != nil {
		return err
	}
	// The first entry and the head have the same revision: that of this transaction.
	first, head := s.key(keyLog, 0), s.access.Prefix+keyHead
	end := clientv3.GetPrefixRangeEnd(s.access.Prefix + keyLog)
	intact := clientv3.Compare(clientv3.CreateRevision(h.Pieces+"000000"), ">", 0)
	resp, err := s.ask(ctx, []clientv3.Cmp{written(head, old), intact},
		ops(s.put(first, s.secret.seal(first, nil, nil)), s.put(head, s.secret.seal(head, nil, b)),
			clientv3.OpDelete(s.key(keyLog, 1), clientv3.WithRange(end))), nil)
	if err == nil && !resp.Succeeded {
		err = errBehind
	}
	if err != nil {
		s.release(l.ID)
		return err
	}
	s.mu.Lock()
	s.At, s.snapshot, s.grown = h.State.At, 0, 0
	s.At.Rev = resp.Header.GetRevision()
	s.tell()
	s.mu.Unlock()
	s.log.Info("started a new connection sync log in etcd")
	return nil
}

// renew is for the leader: the log stays as long as there is one.
func (s *replica[M]) renew() error {
	ctx, cancel := context.WithTimeout(s.ctx, attemptTime)
	defer cancel()
	_, err := s.client.Load().KeepAliveOnce(ctx, clientv3.LeaseID(s.lease.Load()))
	if err != nil {
		return fmt.Errorf("etcd lease for the connection sync log: %w", err)
	}
	return nil
}
