package agent

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"quorate/agent/enroll"
	"quorate/agent/journal"
	"quorate/node"
	"quorate/node/host/supervisor"
)

// TestWorkerState follows what is known of a worker through its messages.
func TestWorkerState(t *testing.T) {
	now := time.Date(2026, 11, 20, 12, 0, 0, 0, time.UTC)
	dir := t.TempDir() + "/d1"
	if _, err := enroll.Init(enroll.InitOptions{Name: "d1", Address: "127.0.0.1:8470", StateDir: dir,
		Storage: newMemStorage(),
		Now:     now}); err != nil {
		t.Fatal(err)
	}
	fw := newFakeWorker("checker")
	s, err := newServer(Config{StateDir: dir, Checker: fw, Now: func() time.Time { return now }})
	if err != nil {
		t.Fatal(err)
	}
	w := s.workerFor["checker"]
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
		// A lost "applied" is made good by the next whole status; half a status counts for nothing.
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
		// What a keepalived takes away as it ends is no riddle.
		{m: supervisor.Message{Kind: supervisor.KindStatus, Generation: 2, Part: 1, Last: true,
			Conditions: []node.Condition{{Kind: node.EventVRRPOtherDaemon}}}, want: "applied 2 failed 0  alive true"},
		{m: supervisor.Message{Kind: supervisor.KindEntry, Entry: &node.Entry{Event: node.EventVRRPRepair,
			Repaired: "address"}}, want: "applied 2 failed 0  alive true"},
		{m: supervisor.Message{Kind: supervisor.KindStatus, Part: 1}, wait: aliveForOld, want: "applied 2 failed 0  alive false"},
		// One that gives signs of life is missed sooner than its backup takes over.
		{m: supervisor.Message{Kind: supervisor.KindAlive, PID: 11}, wait: aliveFor, want: "applied 2 failed 0  alive false"},
		{m: supervisor.Message{Kind: "from the future"}, want: "applied 2 failed 0  alive true"},
	} {
		s.fromWorker(w, tc.m)
		now = now.Add(tc.wait)
		if got := show(); got != tc.want {
			t.Errorf("%d: after %+v: %s, want %s", i, tc.m, got, tc.want)
		}
	}
	if n := w.status(now).Restarts; n != 1 {
		t.Errorf("started again %d times, want once", n)
	}
	if n := s.nodeStatus().Repairs["service"]; n != 1 {
		t.Errorf("%d services were repaired, want 1", n)
	}
	told := func() bool {
		return slices.ContainsFunc(s.nodeStatus().Conditions, func(c node.Condition) bool {
			return c.Kind == node.EventHostRepaired && c.Remark &&
				strings.Contains(c.Text, "(address 1, service 1)") &&
				strings.Contains(c.Todo, "grep -E 'ipvs.drift|vrrp.stray' ") // the events that there are
		})
	}
	if !told() {
		t.Error("status does not mention the repair")
	}
	if now = now.Add(repairsTold); told() {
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
	dir := t.TempDir() + "/d1"
	if _, err := enroll.Init(enroll.InitOptions{Name: "d1", Address: "127.0.0.1:8470", StateDir: dir,
		Storage: newMemStorage(),
		Now:     now}); err != nil {
		t.Fatal(err)
	}
	fw := newFakeWorker("vrrp")
	fw.refuse = "this host has no interface eth7"
	s, err := newServer(Config{StateDir: dir, VRRP: fw, Now: func() time.Time { return now }})
	if err != nil {
		t.Fatal(err)
	}
	w := s.workerFor["vrrp"]
	s.gen.Saved = 1
	answer := func() {
		for len(fw.out) > 0 {
			s.fromWorker(w, <-fw.out)
		}
	}
	s.tellWorker(w)
	answer()
	fw.refuse = ""
	now = now.Add(refusedAgain - time.Second)
	s.nudge()
	if answer(); w.applied != 0 || w.failed != 1 {
		t.Errorf("asked again at once: applied %d, failed %d", w.applied, w.failed)
	}
	now = now.Add(time.Second)
	s.nudge()
	if answer(); w.applied != 1 || w.err != "" {
		t.Errorf("after the repair: applied %d, %s", w.applied, w.err)
	}
}

// What the workers have said before the end is in the file, even if it was not read by then.
func TestJournalHasTheLastWords(t *testing.T) {
	_, ms := testCluster(t, 1)
	m := ms[0]
	const n = 50
	for k := range n {
		e := node.Entry{Time: time.Now(), Instance: "VI_1", Event: node.EventVRRPMaster,
			Detail: fmt.Sprint(k)}
		m.vrrp.out <- supervisor.Message{Kind: supervisor.KindEntry, Entry: &e}
	}
	m.stop()
	j := journal.New("d1", time.Now)
	if err := j.Open(m.dir); err != nil {
		t.Fatal(err)
	}
	got := 0
	for _, e := range j.List(time.Time{}) {
		if e.Instance == "VI_1" {
			got++
		}
	}
	if got != n {
		t.Errorf("%d of %d entries", got, n)
	}
}
