package etcdstore

import (
	"context"
	"math/rand/v2"
	"strconv"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// leadership is who leads: who holds keyLeader. It tells the leases how much time has passed, and
// replaces the log by snapshots.
type leadership struct {
	id  uint64 // 0: nobody
	rev int64  // of the key
	own int64  // the same if this member has written it, else 0
}

// leads is the revision of the leader's key if this member has written it, else 0.
func (s *replica[M]) leads() int64 {
	if s.volatile != nil {
		return s.volatile.leads()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx.Err() == nil && s.leader.own != 0 && s.leader.own == s.leader.rev {
		return s.leader.own
	}
	return 0
}

// setLeader takes over what the etcd says, nil: nobody leads. The caller holds the turn.
func (s *replica[M]) setLeader(kv *mvccpb.KeyValue) {
	var id uint64
	if kv != nil {
		if b, err := s.secret.open(string(kv.GetKey()), nil, kv.GetValue()); err == nil {
			id, _ = strconv.ParseUint(string(b), 10, 64)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if kv.GetModRevision() < s.leader.rev && kv != nil {
		return // a late event
	}
	if id != s.leader.id && id != 0 {
		s.log.Info("cluster has a leader", "member", id, "self", id == s.cfg.Self.ID)
	}
	s.leader.id, s.leader.rev = id, kv.GetModRevision()
}

// tick is the interval of the leader's duties.
const tick = time.Second

// lead takes the lead when nobody has it or lease time has stopped, and does what falls to the leader.
func (s *replica[M]) lead() {
	var lease clientv3.LeaseID
	var timer leaseTimer
	var compacting atomic.Bool
	epoch := uint32(0)
	var try time.Time // when to take a vacant lead: not all at the same moment. Zero: it is not vacant
	defer func() {
		if c := s.client.Load(); c != nil && lease != 0 { // another one leads at once
			s.release(lease)
		}
	}()
	for {
		select {
		case <-s.ctx.Done():
			return
		case <-time.After(tick):
		case <-s.renewed:
		}
		s.mu.Lock()
		ready := s.hasQuorum() && s.At.Rev > 0 && !s.wasRemoved()
		was, now := s.leader.rev, s.secret.epoch
		overdue := timer.overdue(ready && s.keys.Elapsed(0) != nil, s.timed)
		s.mu.Unlock()
		if !ready {
			continue
		}
		s.present()
		own := s.leads()
		if s.ctx.Err() != nil {
			return
		}
		if own == 0 {
			if lease != 0 { // the etcd lease is still renewed if another member took the lead
				s.release(lease)
				lease = 0
			}
			switch {
			case overdue: // VIPs cannot wait until the dead leader's key expires
			case was != 0:
				try = time.Time{}
				continue
			case try.IsZero():
				try = time.Now().Add(rand.N(2 * tick))
				continue
			case time.Now().Before(try):
				continue
			}
			if lease = s.grant(); lease == 0 || !s.claim(lease, was) {
				try = time.Now().Add(rand.N(longestPause))
				if timer.restart(); lease != 0 {
					s.release(lease)
					lease = 0
				}
				continue
			}
			// The previous leader's last entry must be applied before the time since then is measured.
			epoch, try, timer.unsure, own = now, time.Time{}, s.Barrier(s.ctx) != nil, s.leads()
		}
		if epoch != now { // for those who have the new secret
			if s.claim(lease, own) {
				epoch = now
			}
			continue
		}
		if own == 0 {
			continue
		}
		s.tellTime(own, &timer)
		if compacting.CompareAndSwap(false, true) { // a slow snapshot must not stop lease time
			s.wg.Go(func() {
				defer compacting.Store(false)
				s.compact(own)
			})
		}
	}
}

// grant makes a lease that lives as long as this member does.
func (s *replica[M]) grant() clientv3.LeaseID {
	ctx, cancel := context.WithTimeout(s.ctx, attemptTime)
	defer cancel()
	c := s.client.Load()
	l, err := c.Grant(ctx, int64(s.cfg.LeaderTTL/time.Second))
	if err != nil {
		return 0
	}
	alive, err := c.KeepAlive(s.ctx, l.ID)
	if err != nil {
		return 0
	}
	s.wg.Go(func() {
		for range alive { //nolint:revive // until the lease has ended
		}
	})
	return l.ID
}

func (s *replica[M]) release(lease clientv3.LeaseID) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(s.ctx), time.Second)
	defer cancel()
	_, _ = s.client.Load().Revoke(ctx, lease) // else it ends by itself
}

// claim writes the leader's key if it still has revision was.
func (s *replica[M]) claim(lease clientv3.LeaseID, was int64) bool {
	release, err := s.takeTurn(s.ctx)
	if err != nil {
		return false
	}
	defer release()
	key := s.leaderKey
	value := s.secret.seal(key, nil, strconv.AppendUint(nil, s.cfg.Self.ID, 10))
	resp, err := s.ask(s.ctx, []clientv3.Cmp{written(key, was)},
		ops(clientv3.OpPut(key, string(value), clientv3.WithLease(lease))), s.tail(tailEntries))
	if err != nil {
		return false
	}
	if !resp.Succeeded {
		_, _ = s.follow(s.ctx, resp.Responses) // an error comes again with the next request
		return false
	}
	s.mu.Lock()
	s.leader = leadership{s.cfg.Self.ID, resp.Header.GetRevision(), resp.Header.GetRevision()}
	s.mu.Unlock()
	return true
}
