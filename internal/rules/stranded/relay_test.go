package stranded

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

// afterRestart returns a director that has started an hour after the primary fell silent, and has since had
// a lossy link to one that has the primary's list.
func afterRestart(t *testing.T, name string, seed uint64) *segment {
	keeper, fresh, rnd := newSegment(primarySite), newSegment(primarySite), rand.New(rand.NewPCG(seed, 0))
	keeper.hearOwner(serves, ownerHost)
	keeper.run(time.Hour)
	keeper.sent, fresh.sent, fresh.Machine = nil, nil, New(4)
	fresh.step(Configure{Site: primarySite})
	pass := func(from, to *segment, member string) {
		for _, p := range from.sent {
			if strings.HasPrefix(p.Topic, topicRelay) && fresh.now > relayFor+5*time.Second {
				t.Fatal("the relays do not end")
			}
			if rnd.IntN(5) > 0 {
				to.step(Heard{member, p.Topic, p.Data})
			}
		}
		from.sent = nil
	}
	for range 1000 {
		pass(fresh, keeper, name)
		pass(keeper, fresh, "d3")
		keeper.run(beat / 5)
		fresh.run(beat / 5)
	}
	return fresh
}

// A relayed list is released under the same conditions as any other.
func TestRestartedBackupGetsSilentList(t *testing.T) {
	for seed := range uint64(12) {
		s := afterRestart(t, "d2", seed)
		s.hasVIP, s.isUp = seed%3 == 1, seed%3 == 2
		s.takeOver()
		want := map[bool]int{true: 3}[seed%3 == 0]
		if s.run(10 * time.Second); len(s.tickled) != want {
			t.Errorf("seed %d: %d clients have had a tickle, want %d", seed, len(s.tickled), want)
		}
		s.hasVIP, s.isUp = false, false
		if s.run(5 * time.Second); len(s.tickled) != 3 {
			t.Errorf("seed %d: %d clients have had a tickle after the power loss", seed, len(s.tickled))
		}
	}
}

// It may still have the connections.
func TestOwnListIsNotRelayed(t *testing.T) {
	s := afterRestart(t, "d1", 1)
	s.takeOver()
	if s.run(10 * time.Second); len(s.tickled) > 0 {
		t.Errorf("%d clients have had a tickle", len(s.tickled))
	}
}
