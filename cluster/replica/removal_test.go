package replica

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"quorate/cluster"
)

// remove asks the leader for a removal until it has an answer that does not depend on who leads.
func (l *lab) remove(id uint64) error {
	l.t.Helper()
	err := errors.New("no answer")
	for n := byte(1); n < 30; n++ {
		lead := l.leader()
		if lead == 0 {
			l.run(time.Second)
			continue
		}
		m, known := l.m[lead-1].Roster().Find(id)
		if !known {
			m.ID = id
		}
		rid := cluster.RequestID{2, byte(len(l.answers)), n}
		l.m[lead-1].Step(l.now, Change{ID: rid, Kind: raftpb.ConfChangeRemoveNode, Member: m})
		l.rest(lead)
		l.run(2 * time.Second)
		i := slices.IndexFunc(l.answers, func(a Answer) bool { return a.ID == rid })
		if i < 0 {
			continue
		}
		if err = l.answers[i].Err; !errors.Is(err, cluster.ErrNotLeader) && !errors.Is(err, cluster.ErrTimeout) {
			return err
		}
	}
	return err
}

// TestRemovedComesBack: a copy of a removed member's disk meets everybody who may not know of the
// removal. They elect nobody, so that it cannot write. A removal that would leave too few is
// refused, and that is said.
func TestRemovedComesBack(t *testing.T) {
	for _, tt := range []struct {
		members int
		off     []uint64 // during the removal
		remove  uint64
		refused string
	}{
		{2, nil, 1, ""},
		{2, nil, 2, ""},
		{3, nil, 3, ""},
		{3, []uint64{2}, 3, "of the 2 remaining members, b does not answer"},
		{3, []uint64{3}, 3, ""},
		{4, []uint64{1}, 4, ""},
		{4, []uint64{4}, 4, ""},
		{5, []uint64{1}, 5, ""},
		{5, []uint64{1, 2}, 5, "of the 4 remaining members, a, b do not answer"},
		{5, []uint64{1, 5}, 5, ""},
	} {
		t.Run(fmt.Sprintf("%d of %d with %v off", tt.remove, tt.members, tt.off), func(t *testing.T) {
			for seed := range uint64(10) {
				l := newLabOf(t, seed, tt.members)
				l.stops = map[uint64]error{}
				l.run(4 * time.Second)
				for _, id := range tt.off {
					l.m[id-1] = nil
				}
				l.run(4 * time.Second)
				l.put(l.leader(), 1)
				l.run(time.Second)
				thief := l.disk[tt.remove-1]
				thief.Entries = slices.Clone(thief.Entries)
				err := l.remove(tt.remove)
				var needed *cluster.NeededError
				if tt.refused != "" {
					if !errors.As(err, &needed) || !strings.Contains(err.Error(), tt.refused) {
						t.Fatalf("seed %d: %v, want %q", seed, err, tt.refused)
					}
					if _, still := l.m[l.leader()-1].Roster().Find(tt.remove); !still {
						t.Fatalf("seed %d: refused and done", seed)
					}
					continue
				}
				if err != nil {
					t.Fatalf("seed %d: %v\n%s", seed, err, l.said.String())
				}
				// Who knows is off from now on; who may not know is there with the copy.
				ignorant := []uint64{tt.remove}
				for i := range l.m {
					id := uint64(i + 1)
					if r := l.m[i]; id != tt.remove && (r == nil || !r.Roster().WasRemoved(tt.remove)) {
						ignorant = append(ignorant, id)
					}
					l.m[i] = nil
				}
				l.mail, l.disk[tt.remove-1] = nil, thief
				for _, id := range ignorant {
					l.start(id)
				}
				l.run(30 * time.Second)
				if lead := l.leader(); lead != 0 {
					t.Fatalf("seed %d: %d leads %v, with the removed %d among them", seed, lead, ignorant, tt.remove)
				}
				// The others go on when they are there again, and teach it to who did not know.
				l.m[tt.remove-1] = nil
				for i := range l.m {
					if id := uint64(i + 1); id != tt.remove && l.m[i] == nil {
						l.start(id)
					}
				}
				l.run(10 * time.Second)
				for i, r := range l.m {
					if uint64(i+1) != tt.remove && (r == nil || !r.hasQuorum() || !r.Roster().WasRemoved(tt.remove)) {
						t.Fatalf("seed %d: %d does not know of the removal\n%s", seed, i+1, l.said.String())
					}
				}
				if err := l.remove(tt.remove); err != nil {
					t.Fatalf("seed %d: repeated: %v", seed, err)
				}
			}
		})
	}
}

// TestRemovalIsKnown: a removal that the leader and the removed one have committed is not answered
// before the third knows it too.
func TestRemovalIsKnown(t *testing.T) {
	l := newLab(t, 1)
	l.stops = map[uint64]error{}
	l.run(4 * time.Second)
	lead := l.leader()
	goes, stays := lead%3+1, (lead+1)%3+1
	l.slow[stays] = true
	m, _ := l.m[lead-1].Roster().Find(goes)
	l.m[lead-1].Step(l.now, Change{ID: cluster.RequestID{1}, Kind: raftpb.ConfChangeRemoveNode, Member: m})
	l.rest(lead)
	l.run(300 * time.Millisecond)
	if !l.m[lead-1].Roster().WasRemoved(goes) || len(l.answers) != 0 {
		t.Fatalf("removed: %v, answers: %+v, want only the first", l.m[lead-1].Roster().WasRemoved(goes), l.answers)
	}
	l.slow[stays] = false
	l.m[stays-1] = nil
	l.start(stays)
	l.run(300 * time.Millisecond)
	if len(l.answers) != 1 || l.answers[0].Err != nil || !l.m[stays-1].Roster().WasRemoved(goes) {
		t.Fatalf("answers %+v, member %d knows: %v\n%s", l.answers, stays, l.m[stays-1].Roster().WasRemoved(goes),
			l.said.String())
	}
}
