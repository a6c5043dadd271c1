package workers

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"quorate/agent/identity"
	"quorate/agent/internal/local"
	"quorate/agent/journal"
	"quorate/api"
	"quorate/cluster"
	"quorate/node"
	"quorate/node/host/generations"
	"quorate/node/host/supervisor"
)

// fakeConn answers KindApply, with an error if refuse is set.
type fakeConn struct {
	Conn
	refuse string
	out    []supervisor.Message
}

func (c *fakeConn) Send(m supervisor.Message) error {
	c.out = append(c.out, supervisor.Message{Kind: supervisor.KindApplied, Generation: m.Generation, Error: c.refuse})
	return nil
}

func testSelf(now *time.Time) *local.Self {
	clock := func() time.Time { return *now }
	self := &local.Self{Log: slog.New(slog.DiscardHandler), Now: clock, Journal: journal.New("d1", clock)}
	self.SetID(&identity.Identity{Name: "d1"})
	return self
}

// TestWorkerState follows what is known of a worker through its messages.
func TestWorkerState(t *testing.T) {
	now := time.Date(2026, 11, 20, 12, 0, 0, 0, time.UTC)
	s := New(testSelf(&now), nil, &fakeConn{}, false)
	w := s.find(Checker)
	status := func() api.NodeStatus {
		st := api.NodeStatus{Time: now}
		s.Describe(&st)
		return st
	}
	show := func() string {
		st := w.status(now)
		return strings.TrimSpace(fmt.Sprintf("applied %d failed %d %s alive %t", st.Applied, st.Failed,
			st.Error,
			st.Alive))
	}
	svc := []node.ServiceStatus{{Service: "tcp 10.0.0.100:80"}}
	for i, tc := range []struct {
		m    supervisor.Message
		wait time.Duration
		want string
	}{
		{m: supervisor.Message{Kind: supervisor.KindHello, PID: 10}, want: "applied 0 failed 0  alive true"},
		{m: supervisor.Message{Kind: supervisor.KindApplied, PID: 10, Generation: 1}, want: "applied 1 failed 0  alive true"},
		{m: supervisor.Message{Kind: supervisor.KindApplied, Generation: 2, Error: "no memory"},
			want: "applied 1 failed 2 no memory alive true"},
		// A status from before must not hide the failure, nor take back what was applied.
		{m: supervisor.Message{Kind: supervisor.KindStatus, PID: 10, Generation: 1, Part: 1, Last: true, Services: svc},
			want: "applied 1 failed 2 no memory alive true"},
		{m: supervisor.Message{Kind: supervisor.KindApplied, Generation: 3}, want: "applied 3 failed 0  alive true"},
		{m: supervisor.Message{Kind: supervisor.KindStatus, Generation: 1, Part: 1, Last: true}, want: "applied 3 failed 0  alive true"},
		// The next complete report makes up for a lost KindApplied; a partial one does not.
		{m: supervisor.Message{Kind: supervisor.KindStatus, Generation: 4, Part: 1}, want: "applied 3 failed 0  alive true"},
		{m: supervisor.Message{Kind: supervisor.KindStatus, Generation: 4, Part: 2, Last: true,
			Services: svc}, want: "applied 4 failed 0  alive true"},
		// Killed and started again: its hello may get lost, its pid does not.
		{m: supervisor.Message{Kind: supervisor.KindStatus, PID: 11, Generation: 2, Part: 1, Last: true},
			want: "applied 2 failed 0  alive true"},
		{m: supervisor.Message{Kind: supervisor.KindEntry, Entry: &node.Entry{Event: "ipvs.drift",
			Repaired: "service"}}, wait: aliveFor, want: "applied 2 failed 0  alive true"},
		{m: supervisor.Message{Kind: supervisor.KindEntry, Entry: &node.Entry{Event: node.EventVRRPStray,
			Repaired: "address"}}, want: "applied 2 failed 0  alive true"},
		// Addresses that a stopping keepalived removes are not counted as repairs.
		{m: supervisor.Message{Kind: supervisor.KindStatus, Generation: 2, Part: 1, Last: true,
			Conditions: []node.Condition{{Kind: node.EventVRRPOtherDaemon}}}, want: "applied 2 failed 0  alive true"},
		{m: supervisor.Message{Kind: supervisor.KindEntry, Entry: &node.Entry{Event: node.EventVRRPRepair,
			Repaired: "address"}}, want: "applied 2 failed 0  alive true"},
		{m: supervisor.Message{Kind: supervisor.KindStatus, Part: 1}, wait: aliveForOld, want: "applied 2 failed 0  alive false"},
		// A worker with heartbeats counts as dead before its backup takes over.
		{m: supervisor.Message{Kind: supervisor.KindAlive, PID: 11}, wait: aliveFor, want: "applied 2 failed 0  alive false"},
		{m: supervisor.Message{Kind: "from the future"}, want: "applied 2 failed 0  alive true"},
	} {
		s.Observe(Checker, tc.m)
		now = now.Add(tc.wait)
		if got := show(); got != tc.want {
			t.Errorf("%d: after %+v: %s, want %s", i, tc.m, got, tc.want)
		}
	}
	if n := w.status(now).Restarts; n != 1 {
		t.Errorf("started again %d times, want once", n)
	}
	if n := status().Repairs["service"]; n != 1 {
		t.Errorf("%d services were repaired, want 1", n)
	}
	told := func() bool {
		return slices.ContainsFunc(status().Conditions, func(c node.Condition) bool {
			return c.Kind == node.EventHostRepaired && c.Remark &&
				strings.Contains(c.Text, "(1 address change, 1 service change)") &&
				strings.Contains(c.Todo, "grep -E 'ipvs.drift|vrrp.stray'") // the events that there are
		})
	}
	if !told() {
		t.Error("status does not mention the repair")
	}
	if now = now.Add(repairsShownFor); told() {
		t.Error("status mentions it for ever")
	}
	es := slices.DeleteFunc(s.self.Journal.List(time.Time{}),
		func(e node.Entry) bool { return e.Event == node.EventClockJumped }) // this test's clock does
	if len(es) != 3 || es[0].Node != "d1" {
		t.Errorf("journal %+v", es)
	}
}

// TestRefusedAgain: a worker that refused a generation runs it once the cause is repaired, without
// another push.
func TestRefusedAgain(t *testing.T) {
	now := time.Date(2026, 11, 20, 12, 0, 0, 0, time.UTC)
	fw := &fakeConn{refuse: "this host has no interface eth7"}
	s := New(testSelf(&now), fw, nil, false)
	w := s.find(VRRP)
	s.SetGeneration(1)
	answer := func() {
		for _, m := range fw.out {
			s.Observe(VRRP, m)
		}
		fw.out = nil
	}
	s.Apply()
	answer()
	fw.refuse = ""
	now = now.Add(retryRefused - time.Second)
	s.Retry()
	if answer(); w.applied != 0 || w.failed != 1 {
		t.Errorf("asked again at once: applied %d, failed %d", w.applied, w.failed)
	}
	now = now.Add(time.Second)
	s.Retry()
	if answer(); w.applied != 1 || w.err != "" {
		t.Errorf("after the repair: applied %d, %s", w.applied, w.err)
	}
}

// A worker in a crash loop rarely lives long enough to send a message. The health gate of a push must
// still see the loop.
func TestEarlyCrashes(t *testing.T) {
	now := time.Date(2026, 11, 20, 12, 0, 0, 0, time.UTC)
	s := New(testSelf(&now), nil, &fakeConn{}, false)
	w := s.find(Checker)
	s.Observe(Checker, supervisor.Message{Kind: supervisor.KindAlive, PID: 10})
	s.Observe(Checker, supervisor.Message{Kind: supervisor.KindHello, PID: 11, Crashes: 1})
	now = now.Add(aliveFor)
	if st := w.status(now); st.Alive || st.Restarts != 1 {
		t.Errorf("silent since its hello: %+v, want not alive and 1 restart", st)
	}
	s.Observe(Checker, supervisor.Message{Kind: supervisor.KindHello, PID: 16, Crashes: 6})
	if st := w.status(now); !st.Crashes() || st.Restarts != 6 {
		t.Errorf("after a hello that reports 6 crashes: %+v", st)
	}
}

// Generation 5 was rolled back to 4, which had the files of 2. The journal must name 4, like push and history.
func TestRollbackTarget(t *testing.T) {
	now := time.Date(2026, 11, 20, 12, 0, 0, 0, time.UTC)
	self := testSelf(&now)
	self.Gens = &generations.Dir{Path: t.TempDir()}
	g := cluster.Generation{Number: 6, ID: "return-5", Again: 2, Main: "k", Files: map[string]string{"k": ""}}
	g.Hash = g.ComputeHash()
	if err := self.Gens.Save(g); err != nil {
		t.Fatal(err)
	}
	New(self, nil, &fakeConn{}, false).Observe(Checker, supervisor.Message{Kind: supervisor.KindEntry,
		Entry: &node.Entry{Time: now, Event: node.EventConfigApplied, Generation: 6}})
	if list := self.Journal.List(time.Time{}); len(list) != 1 || list[0].Facts.Restores != 4 {
		t.Errorf("%+v, want a rollback to generation 4", list)
	}
}
