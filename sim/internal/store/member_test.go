package store

import (
	"strings"
	"testing"

	"quorate/cluster"
	"quorate/cluster/replica"
	"quorate/sim/internal/journal"
	"quorate/sim/internal/kernel"
	"quorate/sim/internal/sched"
	"quorate/sim/wire"
)

// alone owns a member that has no peers.
type alone struct{}

func (alone) Act(replica.Action)         {}
func (alone) Idle()                      {}
func (alone) Electing() bool             { return false }
func (alone) Paused() bool               { return false }
func (alone) Peer(uint64) *kernel.Kernel { return nil }

func TestEndlessInboxEndsTheRun(t *testing.T) {
	s := sched.New(1, false, func(string) {})
	k := kernel.NewNetwork(1, s, journal.New(s), func() {}).Attach(kernel.Config{Name: "d1"}, nil)
	self := cluster.Member{ID: 1, Name: "d1", Address: "10.0.0.1:1"}
	empty := func() cluster.StateMachine { return cluster.NewKeyspace(cluster.HistoryLimit{}, nil) }
	first, err := replica.First(1, []cluster.Member{self}, empty())
	if err != nil {
		t.Fatal(err)
	}
	m, err := NewMember(s, k, alone{}, Config{Size: 1, Seed: wire.NewStream(1, "election"),
		Replica: replica.Config{Self: self, Start: 1, Machine: empty, SnapshotEvery: 10, KeepEntries: 5}},
		InitialState(first))
	if err != nil {
		t.Fatal(err)
	}
	for range 2 * sched.MaxSteps {
		m.inbox = append(m.inbox, replica.Unreachable{ID: 2})
	}
	m.Resume()
	if want := "the store on d1 is stuck in a loop"; !strings.Contains(s.Storm(), want) {
		t.Errorf("got %q, want %q", s.Storm(), want)
	}
}
