package stranded

import (
	"testing"
	"time"
)

func TestStalledSocketsEndDrain(t *testing.T) {
	for flow, ends := range map[Flow]bool{
		{}:                        false, // all are idle
		{Moving: 1, Stalled: 1}:   false,
		{Moving: 32, Stalled: 50}: false, // many dead clients, and all witnesses answer
		{Stalled: 1}:              true,
		{Moving: 2, Stalled: 50}:  true, // two requests have just arrived
	} {
		b, conns := newDrainBench(t, nil)
		b.move(b.d1, b.d2)
		b.run(time.Second)
		b.d1.flow = flow
		b.run(stallLimit - beat)
		b.drained(conns)
		if b.run(3 * time.Second); !ends {
			b.drained(conns)
			continue
		}
		if last := b.d1.Drains()[0].Last; len(b.open) > 0 || last == nil || last.Cause != Stalled {
			t.Errorf("%+v: %d clients wait, and the outcome is %+v", flow, len(b.open), last)
		}
	}
}

func TestFailedPathTestDoesNotLinger(t *testing.T) {
	b, _ := newDrainBench(t, func(b *bench) { b.d1.dropsTests = true })
	obstacle := func() Cause { return b.d1.Drains()[0].Paths[0].Obstacle }
	if obstacle() != Blocked {
		t.Fatalf("the obstacle is %q", obstacle())
	}
	b.d1.dropsTests = false
	if b.run(2 * beat); obstacle() != "" {
		t.Errorf("after the flap, the obstacle is %q", obstacle())
	}
}

// A tickled client's answer that reaches no socket ends the drain within a second.
func TestDroppedAnswerEndsDrain(t *testing.T) {
	for _, c := range []struct {
		quiet         time.Duration
		answers, ends bool
	}{
		{time.Minute, true, true},
		{time.Minute, false, false}, // a router drops the tickles
		{10 * time.Millisecond, true, false},
	} {
		b, conns := newDrainBench(t, nil)
		b.d1.flow = Flow{Sockets: 3, Quiet: c.quiet}
		for _, conn := range conns {
			b.paths[conn] = &path{isCut: !c.answers}
		}
		b.move(b.d1, b.d2)
		if b.run(time.Second); !c.ends {
			b.run(2 * holdLasts)
			b.drained(conns)
		} else if last := b.d1.Drains()[0].Last; last == nil || last.Cause != Stalled {
			t.Errorf("%+v: the outcome is %+v", c, last)
		}
	}
}
