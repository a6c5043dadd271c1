package stranded

import (
	"testing"
	"time"
)

// d2 is a backup. A client of the finishing d1 ends its connection, and connects to the owner from the same
// port.
func TestBackupDropsReusedPort(t *testing.T) {
	b, conns := newDrainBench(t, nil)
	var owned book
	owner := func() {
		for range 4 {
			b.step(b.d2, Heard{"d3", topicNotice, encodeNotice(3, []entry{{VIP: vip4, Role: serves}}, &owned)})
			page := []uint8{uint8(conns[0].hash(3) >> 32)}
			b.step(b.d2, Heard{"d3", topicFor(topicPages, 2), encodePages(3, &owned, page)})
			b.run(beat)
		}
	}
	b.become(b.d1, Relieved)
	owner()
	b.drained(conns)
	owned.add(3, conns[0])
	owner()
	b.drained(conns[1:])
}

func TestAdoptedRulesGetNoNewDeadline(t *testing.T) {
	m := New(2)
	m.Step(0, Configure{Site: drainSite, Found: Inspection{vip4: {Port: MAC{2}, ForwardsTo: []MAC{{1}}}}})
	m.Step(0, Present{vip4: {2}})
	for _, a := range m.Ready() {
		if a, is := a.(Forward); is && a.Rewrite {
			t.Errorf("the rules are renewed for %v without a finishing director", a.For)
		}
	}
}

// A third director still lists a connection that has ended, and its client has connected to d1 from the
// same port. d1 has accepted that just before the move, so its list has it a moment later than the other
// one.
func TestOldListSparesFinishedConnection(t *testing.T) {
	b, conns := newDrainBench(t, nil)
	reused, lost := testConn(vip4, 7), testConn(vip4, 8)
	var old book
	old.add(3, reused)
	old.add(3, lost)
	pages := make([]uint8, pageCount)
	for p := range pages {
		pages[p] = uint8(p)
	}
	third := func(d time.Duration) {
		for range d / beat {
			b.step(b.d2, Heard{"d3", topicNotice, encodeNotice(3, []entry{{VIP: vip4, Lists: true}}, &old)})
			b.step(b.d2, Heard{"d3", topicFor(topicPages, 2), encodePages(3, &old, pages)})
			b.run(beat)
		}
	}
	third(time.Second)
	b.move(b.d1, b.d2)
	b.connect(b.d1, []Conn{reused})
	b.open[lost] = true
	third(5 * time.Second)
	if b.drained(append(conns, reused)); b.open[lost] {
		t.Error("the third director's own client still waits")
	}
	if third(testDrainTime); len(b.open) > 0 {
		t.Errorf("%d clients wait after the deadline", len(b.open))
	}
}
