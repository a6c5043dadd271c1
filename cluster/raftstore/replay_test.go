package raftstore

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"quorate/cluster"
	"quorate/internal/harness/poll"
)

// countingRules allow everything, and count the writes that they judge.
type countingRules struct{ writes atomic.Int64 }

func (r *countingRules) Txn(_ cluster.Proposal, t cluster.Txn) error {
	r.writes.Add(int64(len(t.Then)))
	return nil
}
func (*countingRules) Lease(cluster.Proposal, cluster.LeaseChange) error   { return nil }
func (*countingRules) Member(cluster.Proposal, cluster.Member, bool) error { return nil }

// A small change to a large file is a small entry, but the rules unpack the whole file. No lease is renewed
// while a restart repeats that.
func TestRestartJudgesFewWrites(t *testing.T) {
	const limit, writes, most = 1 << 20, 50, 4
	g := cluster.Generation{Number: 1, Hash: "unverified", Files: map[string]string{"a": strings.Repeat("#", limit/most)}}
	packed, err := g.Pack(nil)
	if err != nil {
		t.Fatal(err)
	}
	for name, txn := range map[string]cluster.Txn{
		"pushes":    put(cluster.GenerationKey(1), string(packed)),
		"overrides": put(cluster.KeyOrders, strings.Repeat(" ", limit/32)),
	} {
		t.Run(name, func(t *testing.T) {
			l, rules := newLab(t), &countingRules{}
			l.cfg = func(c *Config) { c.SnapshotBytes, c.KeepEntries, c.Rules = limit, 1, rules }
			m := l.members(1)[0]
			for range writes {
				if _, err := m.store.Txn(ctxT(t), txn); err != nil {
					t.Fatal(err)
				}
			}
			poll.Eventually(t, "the last snapshot is saved", func() error {
				m.store.mu.RLock()
				defer m.store.mu.RUnlock()
				if first, applied := m.store.rep.Kept(), m.store.rep.Applied(); applied-first > most {
					return fmt.Errorf("the log has entries %d to %d", first, applied)
				}
				return nil
			})
			m.stop()
			rules.writes.Store(0)
			m.start()
			if n := rules.writes.Load(); n > most {
				t.Errorf("the restart judged %d of %d writes again, want at most %d", n, writes, most)
			}
		})
	}
}
