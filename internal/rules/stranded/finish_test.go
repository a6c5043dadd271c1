package stranded

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"quorate/config"
	"quorate/node"
)

// Each way in which a drain ends leaves nothing in the kernels, and no client waiting.
func TestOutcomes(t *testing.T) {
	during := func(f func(*bench)) func(*bench) {
		return func(b *bench) {
			b.move(b.d1, b.d2)
			b.run(2 * time.Second)
			b.drained(b.d1.sockets)
			f(b)
		}
	}
	planned := func(b *bench) { b.move(b.d1, b.d2) }
	undrained := Site{VIPs: slices.Clone(drainSite.VIPs)}
	undrained.VIPs[0].DrainTime, undrained.VIPs[1].DrainTime = 0, 0
	for name, tt := range map[string]struct {
		prepare, act func(*bench)
		want         Outcome
		stay         int // connections
	}{
		"the clients leave": {act: during(func(b *bench) { b.d1.sockets = nil; clear(b.open) }),
			want: Outcome{Cause: Finished}},
		"the time is up": {act: during(func(b *bench) { b.run(testDrainTime) }), want: Outcome{Deadline, "", 5}},
		"the VIP returns": {act: during(func(b *bench) { b.move(b.d2, b.d1) }), want: Outcome{Returned, "", 5},
			stay: 5},
		"clusterd stops": {act: during(func(b *bench) { b.step(b.d1, Shutdown{}) }), want: Outcome{Stopped, "", 5}},
		"the line is removed": {act: during(func(b *bench) { b.step(b.d1, Configure{Site: undrained}) }),
			want: Outcome{Stopped, "", 5}},
		"the successor lacks the line": {prepare: func(b *bench) { b.step(b.d2, Configure{Site: undrained}) },
			act: planned, want: Outcome{Unconfigured, "d2", 5}},
		"the successor rescues": {act: func(b *bench) { b.become(b.d2, Rescuing); b.become(b.d1, Relieved) },
			want: Outcome{Failed, "d2", 5}},
		"nobody takes over": {act: func(b *bench) { b.become(b.d1, Relieved) }, want: Outcome{NoSuccessor, "", 5},
			stay: 5},
		"port security": {prepare: func(b *bench) { b.d1.dropsTests = true }, act: planned,
			want: Outcome{Blocked, "d2", 5}},
		"the successor has a tunnel": {prepare: func(b *bench) { b.d2.ready = Readiness{CannotForward: NotEthernet} },
			act: planned, want: Outcome{NotEthernet, "d2", 5}},
		"no nftables": {prepare: func(b *bench) { b.d2.ready.CannotForward = NoForwarding }, act: planned,
			want: Outcome{NoForwarding, "d2", 5}},
		"the kernel refuses the rules": {prepare: func(b *bench) { b.d2.refuses = true }, act: planned,
			want: Outcome{NoForwarding, "d2", 5}},
		"no arp family": {prepare: func(b *bench) { b.d1.ready.CannotKeep = NotSilent }, act: planned,
			want: Outcome{NotSilent, "", 5}},
		"rule is refused": {act: during(func(b *bench) { b.d1.keepFails = NotSilent }),
			want: Outcome{NotSilent, "", 5}},
		"no route": {prepare: func(b *bench) { b.d1.keepFails = NotKept }, act: planned,
			want: Outcome{NotKept, "", 5}},
		"scans fail": {act: during(func(b *bench) { b.d1.scanFails = true }), want: Outcome{Unlisted, "", 5}},
	} {
		t.Run(name, func(t *testing.T) {
			b, _ := newDrainBench(t, tt.prepare)
			tt.act(b)
			b.run(successorWait + 2*time.Second)
			if n := len(b.d1.kept) + len(b.d2.kept) + len(b.d1.passed) + len(b.d2.passed); n > 0 {
				t.Errorf("%d addresses and tables are left", n)
			}
			if len(b.open) != tt.stay || len(b.d1.sockets) != tt.stay {
				t.Errorf("%d clients and %d sockets are left, want %d", len(b.open), len(b.d1.sockets), tt.stay)
			}
			ends := slices.DeleteFunc(b.d1.progress, func(p Progress) bool { return p.Cause == "" })
			if len(ends) != 1 || ends[0].Outcome != tt.want {
				t.Fatalf("the reports are %+v, want %+v", ends, tt.want)
			}
			e, loses := ends[0].Entry(), tt.want.Cause != Finished && tt.want.Cause != Returned
			if e.Event != node.EventClientsDrained || e.Warn != loses || e.Facts.Connections != tt.want.Connections {
				t.Errorf("the event is %+v", e)
			}
		})
	}
}

func TestFailedOwnerKeepsNothing(t *testing.T) {
	for _, standing := range []Standing{Standby, Away} {
		b, _ := newDrainBench(t, nil)
		b.become(b.d1, standing)
		if len(b.d1.kept) > 0 {
			t.Errorf("%q: the VIP is kept", standing)
		}
		b.become(b.d2, Serving)
		b.run(2 * time.Second)
		if last := b.d1.Drains()[0].Last; len(b.open) > 0 || last == nil || *last != (Outcome{Failed, "", 5}) {
			t.Errorf("%q: %d clients wait, and the outcome is %+v", standing, len(b.open), last)
		}
	}
}

func TestDrainsFollowAMove(t *testing.T) {
	b, _ := newDrainBench(t, nil)
	expect := func(d *director, want Drain) {
		t.Helper()
		if want.Instance = "WEB"; !reflect.DeepEqual(d.Drains(), []Drain{want}) {
			t.Errorf("%v: %s has %+v, want %+v", b.now, d.name, d.Drains(), want)
		}
	}
	expect(b.d1, Drain{Phase: Owning, Connections: 5, Paths: []Path{{Node: "d2"}}})
	expect(b.d2, Drain{Phase: Idle})
	until := b.now + testDrainTime
	b.move(b.d1, b.d2)
	expect(b.d2, Drain{Phase: Owning, Paths: []Path{{"d1", Untested}}})
	b.run(time.Second)
	b.d1.sockets = b.d1.sockets[:2]
	b.run(time.Second)
	expect(b.d1, Drain{Phase: Finishing, Connections: 2, UntilAt: until, Paths: []Path{{Node: "d2"}}})
	expect(b.d2, Drain{Phase: Owning, Paths: []Path{{Node: "d1"}}})
	b.run(testDrainTime)
	expect(b.d1, Drain{Phase: Idle, Last: &Outcome{Deadline, "", 2}}) // the other VIP has finished
	b.move(b.d2, b.d1)
	if got := b.d1.Drains()[0]; got.Phase != Owning || got.Last != nil {
		t.Errorf("after the return: %+v", got)
	}
}

func TestSiteLimitsDrainedVIPs(t *testing.T) {
	var vips strings.Builder
	for k := range MaxDrained + 3 {
		fmt.Fprintf(&vips, " 192.0.2.%d\n", k+1)
	}
	c, found := config.Parse("k.conf", config.Files{"k.conf": "cluster {\n drain_connections 30\n}\n" +
		"vrrp_instance A {\n interface eth0\n virtual_router_id 1\n virtual_ipaddress {\n" + vips.String() + " }\n}\n"},
		config.Options{})
	s := SiteOf(c)
	if len(s.VIPs) != MaxDrained+3 || len(s.Drained()) != MaxDrained || s.Undrained != 3 {
		t.Errorf("%d VIPs are released, %d drained and %d not: %v", len(s.VIPs), len(s.Drained()),
			s.Undrained, found)
	}
}

// The driver watches nothing while the file has no keyword, so the VIP can move unseen.
func TestKeywordReturnsAfterMove(t *testing.T) {
	b, _ := newDrainBench(t, nil)
	b.step(b.d1, Configure{})
	b.become(b.d2, Serving)
	b.run(5 * time.Second)
	b.step(b.d1, Configure{Site: drainSite})
	if d := b.d1.Drains()[0]; d.Phase != Idle {
		t.Errorf("the backup reports %+v", d)
	}
	b.become(b.d1, Relieved)
	if len(b.d1.kept) > 0 {
		t.Error("the backup begins a drain, although nothing has moved")
	}
}
