package replica

import (
	"slices"
	"strings"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
)

// TestRestored: members whose disks are put back to older copies, while others know more, are
// noticed: no two go on with different logs, and nobody answers anybody without pause. Who notices
// says so and does not follow that leader. If it is one member alone, the leader is elected anew and
// brings what is missing.
func TestRestored(t *testing.T) {
	testenv.Heavy(t)
	for _, tt := range []struct {
		name     string
		restored []uint64 // the others are down meanwhile
		puts     int      // while they are
		says     map[uint64]string
	}{
		{"one, while the others are up", []uint64{1}, 0, nil},
		{"most, whose log stays shorter", []uint64{2, 3}, 3, map[uint64]string{1: restoredOthers}},
		{"most, whose log is as long", []uint64{2, 3}, 20, map[uint64]string{1: restoredOthers}},
		{"most, whose log becomes longer", []uint64{2, 3}, 40, map[uint64]string{1: restoredOthers}},
		{"most, whose log was compacted", []uint64{2, 3}, 200, nil}, // a snapshot replaces what the third has
	} {
		t.Run(tt.name, func(t *testing.T) {
			for seed := range uint64(20) {
				l := newLab(t, seed)
				l.run(4 * time.Second)
				put := func(n int) {
					for i := range n {
						l.put(l.leader(), byte(i))
						l.run(20 * time.Millisecond)
					}
				}
				put(3)
				old := slices.Clone(l.disk)
				for i := range old {
					old[i].Entries = slices.Clone(old[i].Entries)
				}
				put(60) // enough for a snapshot
				for i := range l.m {
					if id := uint64(i + 1); len(tt.restored) > 1 || slices.Contains(tt.restored, id) {
						l.m[i] = nil
					}
				}
				if len(tt.restored) == 1 && (l.leader() == 0) {
					continue // it was the leader; the next one has seen nothing confirmed yet, and it may catch up
				}
				for _, id := range tt.restored {
					l.disk[id-1] = old[id-1]
					l.start(id)
				}
				l.run(4 * time.Second)
				put(tt.puts)
				if len(tt.restored) > 1 {
					l.start(1)
				}
				from := l.delivered
				l.run(10 * time.Second)
				if n := l.delivered - from; n > 1000 {
					t.Fatalf("seed %d: %d messages in 10s", seed, n)
				}
				for i, r := range l.m {
					said := ""
					for _, x := range r.Status().Refused {
						said += x.Reason
					}
					if want := tt.says[uint64(i+1)]; (said == "") != (want == "") || !strings.Contains(said, want) {
						t.Fatalf("seed %d: member %d says %q, want %q\n%s", seed, i+1, said, want, l.said.String())
					}
					if said == "" && r.Applied() != l.m[l.leader()-1].Applied() {
						t.Fatalf("seed %d: member %d has applied %d, the leader %d", seed, i+1, r.Applied(),
							l.m[l.leader()-1].Applied())
					}
				}
				if len(tt.restored) > 1 {
					continue // somebody has to decide which copy counts
				}
				l.m[l.leader()-1] = nil
				l.run(40 * time.Second)
				if a, b := l.m[0], l.m[l.leader()-1]; a.Applied() != b.Applied() || len(a.Status().Refused) > 0 {
					t.Fatalf("seed %d: after the next election: member 1 has applied %d, the leader %d; %v", seed,
						a.Applied(), b.Applied(), a.Status().Refused)
				}
			}
		})
	}
}
