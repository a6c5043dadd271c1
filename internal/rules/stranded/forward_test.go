package stranded

import (
	"testing"
	"time"
)

func TestFlushedRulesReturn(t *testing.T) {
	b, conns := newDrainBench(t, nil)
	b.move(b.d1, b.d2)
	b.run(2 * time.Second)
	clear(b.d2.passed)
	b.run(beat)
	b.drained(conns)
}

// Until the kernel notes SYNs, a client may connect to the new owner from the port of a listed connection.
func TestLateForwardSparesNewConnection(t *testing.T) {
	b, conns := newDrainBench(t, func(b *bench) { b.d2.isSlow, b.d2.scanCost = true, time.Hour })
	b.move(b.d1, b.d2)
	if b.run(3 * time.Second); len(b.d2.queued) != len(drainSite.VIPs) {
		t.Errorf("%d changes wait, want one for each VIP", len(b.d2.queued))
	}
	b.connect(b.d2, conns[:1])
	b.d2.isSlow = false
	b.d2.commit()
	b.run(beat)
	b.drained(conns[1:])
}

// The answer to a Forward of an earlier drain, even a refusal, says nothing about the next one.
func TestForwardAnsweredInTheNextDrain(t *testing.T) {
	for _, refuses := range []bool{false, true} {
		b, conns := newDrainBench(t, func(b *bench) { b.d2.isSlow = true })
		for _, pair := range [][2]*director{{b.d1, b.d2}, {b.d2, b.d1}, {b.d1, b.d2}} {
			b.move(pair[0], pair[1])
			b.run(time.Second)
		}
		b.d2.refuses = refuses
		b.d2.commit()
		b.d2.refuses, b.d2.isSlow = false, false
		b.run(time.Second)
		b.drained(conns)
	}
}

// A restarted worker keeps the rules of a drain that goes on, and soon removes any others.
func TestAdoptedRules(t *testing.T) {
	for name, tt := range map[string]struct {
		meanwhile func(*bench)
		within    time.Duration
		tables    int
	}{
		"goes on":       {func(*bench) {}, 20 * time.Second, 2},
		"has restarted": {func(b *bench) { b.restart(b.d1, 3, Standby, b.d1.ready) }, time.Second, 0},
		"is dead":       {func(b *bench) { b.d1.dead = true }, 9 * time.Second, 0},
	} {
		b, _ := newDrainBench(t, nil)
		b.move(b.d1, b.d2)
		b.run(2 * time.Second)
		b.d2.dead = true
		tt.meanwhile(b)
		b.restart(b.d2, 4, Serving, Readiness{Port: b.d2.ready.Port, ForwardsTo: []MAC{b.d1.ready.Port}})
		if b.run(tt.within); len(b.d2.passed) != tt.tables {
			t.Errorf("the former owner %s: %d tables after %v", name, len(b.d2.passed), tt.within)
		}
	}
}

func TestRefusalIsForgotten(t *testing.T) {
	b, conns := newDrainBench(t, func(b *bench) { b.d2.refuses = true })
	b.move(b.d1, b.d2)
	b.run(time.Second)
	b.move(b.d2, b.d1)
	b.d2.refuses = false
	b.run(retestSoon + inspectEvery + time.Second)
	b.connect(b.d1, conns)
	b.move(b.d1, b.d2)
	b.run(2 * time.Second)
	b.drained(conns)
}

// A member's notice can neither put its own text into the status, nor cause a rule without a MAC address or
// an end.
func TestHostileDrainNotices(t *testing.T) {
	const port = `"port":"AgAAAAAB",`
	for fields, want := range map[string]struct {
		obstacle Cause
		forwards bool
	}{
		port + `"for":5`:                           {Untested, true},
		port + `"for":9223372036854775807`:         {Untested, true},
		port + `"for":-5`:                          {Untested, false},
		port + `"no":"\u001b[2J"`:                  {NoForwarding, false},
		port + `"no":"finished"`:                   {NoForwarding, false},
		`"port":"AgA=","for":5,"ask":true`:         {Unconfigured, false},
		`"port":"AgAAAAABAgM=","for":5,"ask":true`: {Unconfigured, false},
		`"for":5,"ask":true`:                       {Unconfigured, false},
	} {
		m, forwards := New(2), false
		m.Step(0, Configure{Site: drainSite, Found: Inspection{vip4: {Port: MAC{2}}}})
		m.Step(0, Standings{vip4: Serving})
		m.Step(0, Present{vip4: {2}})
		notice := `{"life":1,"vips":[{"vip":"192.0.2.240",` + fields + `}]}`
		m.Step(time.Second, Heard{"d1", topicNotice, []byte(notice)})
		for _, a := range m.Ready() {
			switch a := a.(type) {
			case Forward:
				forwards = a.For > 0 && a.For <= maxExcess*time.Second
			case SendTest:
				t.Errorf("%s: a test frame goes to %v", fields, a.To)
			}
		}
		paths := m.Drains()[0].Paths
		if forwards != want.forwards || len(paths) != 1 || paths[0].Obstacle != want.obstacle {
			t.Errorf("%s: forwards %t, and the paths are %+v", fields, forwards, paths)
		}
	}
}

// FuzzHeardDuringDrain gives both directors any notice and pages from a third one.
func FuzzHeardDuringDrain(f *testing.F) {
	var list book
	list.add(3, testConn(vip4, 9))
	page := []uint8{uint8(testConn(vip4, 9).hash(3) >> 32)}
	for _, e := range []entry{{Lists: true, Port: []byte{2, 5: 3}, Keeps: 5, Listens: true},
		{Lists: true, Port: []byte{2, 5: 1}, Keeps: 1 << 30}, {Role: serves, Port: []byte{2}, Obstacle: "other"}} {
		e.VIP = vip4
		f.Add(encodeNotice(3, []entry{e}, &list), encodePages(3, &list, page))
	}
	f.Fuzz(func(t *testing.T, notice, pages []byte) {
		b, _ := newDrainBench(t, nil)
		b.move(b.d1, b.d2)
		for _, d := range []*director{b.d1, b.d2} {
			b.step(d, Heard{"d3", topicNotice, notice})
			b.step(d, Heard{"d3", topicFor(topicPages, d.life), pages})
		}
		b.run(time.Second)
		for vip, conns := range b.d2.passed {
			for c := range conns {
				if c.VIP() != vip || c.Client().Addr().Is4() != vip.Is4() {
					t.Errorf("the table of %v has %v to %v", vip, c.Client(), c.Service())
				}
			}
		}
		if b.run(testDrainTime); len(b.d1.kept) > 0 {
			t.Error("a VIP is kept after the deadline")
		}
	})
}
