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

// A test that arrives without a reply ends the drain within a second, unless connections are being served.
func TestUnansweredTestAfterMove(t *testing.T) {
	for flow, ends := range map[Flow]bool{{}: true, {Moving: 9}: true, {Moving: 1, Busy: 1}: false} {
		b, conns := newDrainBench(t, nil)
		b.d1.isStrong, b.d1.flow = true, flow
		b.move(b.d1, b.d2)
		if b.run(time.Second); !ends {
			b.run(3 * testFor)
			b.drained(conns)
		} else if last := b.d1.Drains()[0].Last; last == nil || last.Cause != Blocked {
			t.Errorf("%+v: the outcome is %+v", flow, last)
		}
	}
}

// The fence of a former owner drops the first test after the move.
func TestOneUnansweredTestEndsNothing(t *testing.T) {
	b, conns := newDrainBench(t, nil)
	b.d1.isStrong = true
	b.move(b.d1, b.d2)
	b.run(replyLimit - time.Millisecond)
	b.d1.isStrong = false
	b.run(2 * testFor)
	b.drained(conns)
}

// A test without clients covers only the switch, so the first client has the path tested again.
func TestFirstClientRepeatsPathTest(t *testing.T) {
	var conns []Conn
	b, _ := newDrainBench(t, func(b *bench) { conns, b.d1.sockets = b.d1.sockets, nil })
	b.d1.dropsTests = true
	b.connect(b.d1, conns)
	for _, want := range []Cause{Blocked, ""} {
		if b.run(3 * testFor); b.d1.Drains()[0].Paths[0].Obstacle != want {
			t.Fatalf("the paths are %+v, want the obstacle %q", b.d1.Drains()[0].Paths, want)
		}
		b.d1.dropsTests = false
	}
}
