package raftstore

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"quorate/internal/harness/poll"
	"quorate/internal/harness/testenv"
)

// slowDisk delays each write to the log.
type slowDisk struct {
	Disk
	takes   atomic.Int64
	delayed atomic.Int64 // writes so far
}

func (d *slowDisk) Append(hs *raftpb.HardState, ents []*raftpb.Entry) error {
	if takes := d.takes.Load(); takes > 0 {
		time.Sleep(time.Duration(takes))
		d.delayed.Add(1)
	}
	return d.Disk.Append(hs, ents)
}

// TestSlowDisk: a disk that needs many election time-outs for a write costs no leader its lead and
// no follower its leader; what the others store is committed without it. A leader whose disk hangs
// for longer than that hands over, and answers again when the disk does.
func TestSlowDisk(t *testing.T) {
	slow(t)
	l := newLab(t)
	const electionTicks = 20
	disks := map[uint64]*slowDisk{}
	l.cfg = func(c *Config) {
		d := &slowDisk{Disk: OpenDisk(c.Dir, nil)}
		c.Disk, disks[c.Self.ID], c.ElectionTicks = d, d, electionTicks
	}
	ms := l.members(3)
	lead := l.leader(ms)
	term := lead.store.Status().Term
	others := []*labMember{ms[lead.self.ID%3], ms[(lead.self.ID+1)%3]}
	timeout := electionTicks * testTick
	for _, slow := range []*labMember{lead, others[0]} {
		disks[slow.self.ID].takes.Store(int64(3 * timeout))
		testenv.Measure(t, timeout, func() error {
			// A commit that waited for the slow disk would let it finish a write each time.
			const writes = 5
			before := disks[slow.self.ID].delayed.Load()
			for n := range writes {
				if _, err := others[1].store.Txn(ctxT(t), put(fmt.Sprintf("/%d/%d", slow.self.ID, n), "x")); err != nil {
					t.Fatalf("%s is slow: %v", slow.self.Name, err)
				}
			}
			if n := disks[slow.self.ID].delayed.Load() - before; n > 0 {
				return fmt.Errorf("%d commits waited for %d writes of %s", writes, n, slow.self.Name)
			}
			return nil
		})
		if _, err := slow.store.Txn(ctxT(t), put("/slow", "x")); err != nil {
			t.Errorf("write on %s: %v", slow.self.Name, err)
		}
		if st := others[1].store.Status(); st.Leader != lead.self.ID || st.Term != term {
			t.Fatalf("%s is slow: member %d leads in term %d, it was %d in term %d", slow.self.Name,
				st.Leader, st.Term,
				lead.self.ID, term)
		}
		disks[slow.self.ID].takes.Store(0)
	}

	disks[lead.self.ID].takes.Store(int64(8 * timeout))
	if _, err := others[1].store.Txn(ctxT(t), put("/hangs", "x")); err != nil {
		t.Fatal(err)
	}
	poll.Eventually(l.t, "another member leads", func() error {
		if st := others[1].store.Status(); st.Leader == lead.self.ID || st.Leader == 0 {
			return errors.New("no")
		}
		return nil
	})
	disks[lead.self.ID].takes.Store(0)
	l.leader(ms)
	if _, err := lead.store.Txn(ctxT(t), put("/again", "x")); err != nil {
		t.Error(err)
	}
}

// gatedDisk does not save a state until release is closed.
type gatedDisk struct {
	Disk
	waiting *atomic.Int64
	release <-chan struct{}
}

func (d gatedDisk) KeepState(s *raftpb.Snapshot) error {
	d.waiting.Add(1)
	<-d.release
	return d.Disk.KeepState(s)
}

// TestWritesWhileTheStateIsSaved: all members do that at about the same entry, and a large state
// takes long.
func TestWritesWhileTheStateIsSaved(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	var waiting atomic.Int64
	l.cfg = func(c *Config) {
		c.Disk, c.SnapshotEvery = gatedDisk{OpenDisk(c.Dir, nil), &waiting, t.Context().Done()}, 20
	}
	lead := l.leader(l.members(3))
	write := func() {
		if _, err := lead.store.Txn(ctxT(t), put("/key", "x")); err != nil {
			t.Fatal(err)
		}
	}
	poll.Eventually(l.t, "all members save their state", func() error {
		if write(); waiting.Load() < 3 {
			return fmt.Errorf("%d do", waiting.Load())
		}
		return nil
	})
	for range 100 { // several more snapshots become due
		write()
	}
}
