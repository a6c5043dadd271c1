package etcdstore

import (
	"time"

	"quorate/cluster"
)

// leaderSilence is how long lease time may stop advancing before another member becomes the leader.
const leaderSilence = 2500 * time.Millisecond

// leaseTimer is one member's state for advancing the leases of cluster.Store.
type leaseTimer struct {
	idle   time.Time // the last time at which no leader was expected to advance them
	unsure bool      // the log may hold a LeaseElapse that this member has not applied
}

func (t *leaseTimer) restart() { t.idle = time.Now() }

// overdue reports whether the leader has stopped advancing the leases. timed is replica.timed.
func (t *leaseTimer) overdue(expected bool, timed time.Time) bool {
	if !expected || t.idle.IsZero() {
		t.restart()
	}
	return min(time.Since(timed), time.Since(t.idle)) > leaderSilence
}

// isElapse reports whether a command advances the leases.
func isElapse(command []byte) bool {
	const longest = 64
	if len(command) > longest {
		return false
	}
	c, err := cluster.DecodeCommand(command)
	return err == nil && c.Lease.Kind == cluster.LeaseElapse
}

// tellTime writes how much time has passed since this member applied the last LeaseElapse, whichever leader
// wrote it. That is a lower bound, so no lease ends early.
func (s *replica[M]) tellTime(own int64, t *leaseTimer) {
	s.mu.Lock()
	passed := time.Since(s.timed)
	if t.unsure || passed > cluster.LeaderGap {
		passed = 0
	}
	b := s.keys.Elapsed(passed)
	s.mu.Unlock()
	if b != nil {
		_, err := s.propose(s.ctx, kindCommand, b, own)
		t.unsure = err != nil
	}
}
