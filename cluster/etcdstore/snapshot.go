package etcdstore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"quorate/cluster"
)

// head reads where the latest snapshot is, and with which secret it is sealed. Those who were away
// when members were removed catch up with the secrets here.
func (s *replica[M]) head(ctx context.Context) (h headValue, sec secret, err error) {
	key := s.access.Prefix + keyHead
	kv, err := s.get(ctx, key)
	if err != nil {
		return h, sec, err
	}
	if kv == nil {
		return h, sec, wrong("etcd holds no data for this cluster under %s",
			s.access.Prefix).todo(todoRestored)
	}
	epoch, err := epochOf(kv.Value)
	if err != nil {
		return h, sec, wrong("%s: %w", key, err).todo(todoForged, s.access.Prefix)
	}
	if s.volatile != nil && epoch != s.secret.epoch {
		return h, sec, errBehind
	}
	for sec = s.secret; sec.epoch < epoch; {
		if sec, err = s.secretOf(ctx, sec); err != nil {
			return h, sec, err
		}
	}
	b, err := sec.open(key, nil, kv.Value)
	if err != nil {
		return h, sec, wrong("%w", err).todo(todoForged, s.access.Prefix)
	}
	if err = json.Unmarshal(b, &h); h.State.At.Rev == 0 {
		h.State.At.Rev = kv.GetModRevision() // see begin
	}
	return h, sec, err
}

// leap brings this member to the latest snapshot, when the log does not go back to where it is. The
// caller holds the turn.
func (s *replica[M]) leap(ctx context.Context) error {
	h, sec, err := s.head(ctx)
	if errors.Is(err, errRemoved) {
		s.mu.Lock()
		s.removed = true
		s.mu.Unlock()
		return err
	}
	if err != nil {
		return err
	}
	if s.At.Rev > 0 && h.State.At.Index <= s.At.Index {
		return s.older(s.At.Index)
	}
	b, err := s.getPieces(ctx, sec, h.Pieces, h.Count)
	if err != nil {
		return err
	}
	keys := s.fresh()
	if err := keys.Restore(b); err != nil {
		return wrong("cannot load the snapshot from etcd: %w", err)
	}
	s.mu.Lock()
	s.state, s.keys, s.secret, s.dirty, s.grown = h.State, keys, sec, true, 0
	s.timed = time.Now()
	s.tell()
	for id, p := range s.waiters {
		if p.sent > 0 { // whether it is in the snapshot cannot be seen
			delete(s.waiters, id)
			p.done <- outcome{err: fmt.Errorf("%w. This member was lagging behind the cluster", cluster.ErrTimeout)}
		}
	}
	now := s.Roster
	s.mu.Unlock()
	s.log.Info("loaded a snapshot from etcd", "change", h.State.At.Index)
	s.cfg.Roster(now)
	return nil
}

func (s *replica[M]) older(missing uint64) error {
	return wrong("etcd was restored to an older state and has lost part of this cluster's data (log entry %d is missing)",
		missing).todo(todoRestored)
}

// leastLog is how many bytes of log are worth a snapshot. Above that the log may be as large as the
// state: then a snapshot costs no more than what was written since the last one, and thousands of
// small clusters fit in one etcd.
const leastLog = 256 << 10

// due says whether the log has grown enough for a snapshot, or the secret has changed since the
// last one: a member that joins gets only the current secret. It is called with mu held.
func (s *replica[M]) due() bool {
	if s.volatile == nil && max(s.headEpoch, 1) < s.secret.epoch {
		return true
	}
	least := leastLog
	if s.volatile != nil {
		least = leastVolatile
	}
	return s.At.Index-s.snapshot >= s.cfg.SnapshotEvery || s.grown >= max(least, s.keys.Bytes())
}

// snapshotTime bounds the writing of a snapshot. It holds up nothing else.
const snapshotTime = time.Minute

// compact writes a snapshot once the log has grown, and deletes the log before the last one. own is
// the revision of the leader's key.
func (s *replica[M]) compact(own int64) {
	s.mu.Lock()
	due := s.due()
	s.mu.Unlock()
	if !due {
		return
	}
	if err := s.writeSnapshot(own); err != nil && s.ctx.Err() == nil {
		s.log.Warn("cannot write a snapshot to etcd; retrying", "error", explain(err))
	}
}

func (s *replica[M]) writeSnapshot(own int64) error {
	ctx, cancel := context.WithTimeout(s.ctx, snapshotTime)
	defer cancel()
	release, err := s.takeTurn(ctx)
	if err != nil {
		return err
	}
	old, oldSecret, err := s.head(ctx)
	release()
	if errors.Is(err, errEpoch) {
		// The last snapshot has a secret that was replaced. Its position is unknown, so the whole
		// log stays until the next snapshot.
		old, oldSecret = headValue{}, secret{}
	} else if err != nil {
		return err
	}
	s.mu.Lock()
	s.snapshot, s.headEpoch = old.State.At.Index, oldSecret.epoch // it may be another leader's
	due := s.due()
	now, sec, grown := s.state, s.secret, s.grown
	keys := s.keys.Freeze()
	s.mu.Unlock()
	if !due {
		return nil
	}
	h := headValue{State: now, Pieces: fmt.Sprintf("%s-%d/", s.key(keySnap, now.At.Index), own)}
	if h.Count, err = s.putPieces(ctx, sec, h.Pieces, keys()); err != nil {
		return err
	}
	b, err := json.Marshal(h)
	if err != nil {
		return err
	}
	key := s.access.Prefix + keyHead
	before := func(of string, index uint64) clientv3.Op {
		return clientv3.OpDelete(s.access.Prefix+of, clientv3.WithRange(s.key(of, index)))
	}
	resp, err := s.ask(ctx, []clientv3.Cmp{written(s.leaderKey, own),
		written(s.key(keyLog, now.At.Index), now.At.Rev)}, // unless etcd was restored to an older state
		ops(s.put(key, sec.seal(key, nil, b)), before(keyLog, old.State.At.Index),
			before(keyPart, old.State.At.Index), before(keySnap, now.At.Index)), nil)
	if err != nil || !resp.Succeeded {
		return err
	}
	s.mu.Lock()
	s.snapshot, s.headEpoch, s.grown = now.At.Index, sec.epoch, s.grown-grown
	s.mu.Unlock()
	return nil
}
