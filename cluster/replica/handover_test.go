package replica

import (
	"testing"
	"time"
)

// TestHandOver: a leader that is closed in order, again and again as in a rolling restart, leaves
// no moment without one, and nobody refuses what the next one says.
func TestHandOver(t *testing.T) {
	for _, n := range []int{2, 3, 4, 5} {
		for seed := range uint64(20) {
			l := newLabOf(t, seed, n)
			l.stops = map[uint64]error{}
			l.run(4 * time.Second)
			for round := range byte(8) {
				old := l.leader()
				if old == 0 {
					t.Fatalf("%d members, seed %d, round %d: no leader\n%s", n, seed, round, l.said.String())
				}
				l.m[old-1].Step(l.now, Close{})
				l.rest(old)
				l.run(100 * time.Millisecond)
				next := l.leader()
				if l.m[old-1] != nil || next == 0 {
					t.Fatalf("%d members, seed %d, round %d: %d still runs, or nobody leads\n%s", n, seed,
						round, old,
						l.said.String())
				}
				if n > 2 {
					l.run(5 * time.Second)
					if acked := len(l.acked); l.leader() != next {
						t.Fatalf("%d members, seed %d, round %d: %d led for a moment\n%s", n, seed, round, next,
							l.said.String())
					} else if l.put(next, round); len(l.acked) == acked {
						l.run(time.Second)
					}
				}
				l.start(old)
				l.run(4 * time.Second)
				for _, r := range l.m {
					if list := r.Status().Refused; len(list) > 0 {
						t.Fatalf("%d members, seed %d, round %d: %s refuses %+v", n, seed, round,
							r.cfg.Self.Name, list)
					}
				}
			}
			if len(l.acked) != 8 && n > 2 {
				t.Fatalf("%d members, seed %d: %d of 8 writes acknowledged", n, seed, len(l.acked))
			}
		}
	}
}

// Raft clears Progress.RecentActive once per election timeout. A leader that is closed before the next
// answers arrive has a successor all the same.
func TestHandOverWithHeartbeatsInFlight(t *testing.T) {
	for ticks := range 100 {
		l := newLab(t, 1)
		l.stops = map[uint64]error{}
		l.run(4 * time.Second)
		old := l.leader()
		for range ticks + 1 {
			l.run(0)
			due, _ := l.m[old-1].Deadline()
			l.run(due - l.now)
			l.m[old-1].Step(l.now, Tick{})
			l.rest(old)
		}
		l.m[old-1].Step(l.now, Close{})
		l.rest(old)
		l.run(100 * time.Millisecond)
		if next := l.leader(); next == 0 || next == old {
			t.Fatalf("closed after %d ticks: %d leads after %d", ticks+1, next, old)
		}
	}
}

// TestLeaderProcessEnds: those who followed it elect another one at once, whoever notices first.
// Who is wrong about it follows it again, and nobody else notices.
func TestLeaderProcessEnds(t *testing.T) {
	for _, n := range []int{3, 4, 5} {
		for seed := range uint64(20) {
			l := newLabOf(t, seed, n)
			l.run(4 * time.Second)
			old := l.leader()
			term := l.m[old-1].patience.term
			others := []uint64{}
			for i := range n - 1 {
				others = append(others, (old+uint64(i))%uint64(n)+1)
			}
			wrong := others[seed%uint64(n-1)]
			l.m[wrong-1].Step(l.now, Gone{old})
			l.rest(wrong)
			l.run(2 * time.Second)
			if st := l.m[wrong-1].Status(); l.leader() != old || l.m[old-1].patience.term != term ||
				st.Leader != old ||
				len(st.Refused) > 0 {
				t.Fatalf("%d members, seed %d: %d was wrong, now %d leads: %+v\n%s", n, seed, wrong,
					l.leader(), st,
					l.said.String())
			}
			l.m[old-1] = nil
			for _, id := range others {
				l.m[id-1].Step(l.now, Gone{old})
				l.rest(id)
				l.run(time.Millisecond)
			}
			l.run(200 * time.Millisecond)
			if next := l.leader(); next == 0 {
				t.Fatalf("%d members, seed %d: nobody leads\n%s", n, seed, l.said.String())
			} else if l.put(next, 1); len(l.acked) == 0 {
				l.run(time.Millisecond)
			}
			if len(l.acked) != 1 {
				t.Fatalf("%d members, seed %d: not written\n%s", n, seed, l.said.String())
			}
		}
	}
}

// TestHangingDisk: a leader whose disk hangs hands over, whenever that begins.
func TestHangingDisk(t *testing.T) {
	for phase := range time.Duration(10) {
		l := newLab(t, 1)
		l.run(4*time.Second + phase*100*time.Millisecond + 50*time.Millisecond)
		old := l.leader()
		l.slow[old] = true
		l.put(old, 1)
		l.run(6 * time.Second)
		if next := l.leader(); next == old || next == 0 {
			t.Errorf("phase %d: %d leads after %d", phase, next, old)
		}
	}
}
