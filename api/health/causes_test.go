package health_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"quorate/api/apitest"
	"quorate/api/health"
	"quorate/internal/problem"
	"quorate/node"
)

func reports(t *testing.T, input string) []health.Report {
	t.Helper()
	list, err := apitest.Reports(input)
	if err != nil {
		t.Fatal(err)
	}
	return list
}

// A failed store explains why its director has no connections and why there is no leader.
func TestFailedStoreSuppressesGuesses(t *testing.T) {
	for _, c := range []struct{ name, input, want, not string }{
		{"not reached", "node d1 unreached=3\nnode d2 unreached=3\nnode d3 store=wal:_crc_mismatch",
			"wal: crc mismatch", "firewall"},
		{"reaches nobody", "node d1\nnode d2\nnode d3 store=wal:_crc_mismatch unreached=1",
			"wal: crc mismatch", "firewall"},
		{"another director", "node d1 unreached=2\nnode d2\nnode d3 store=wal:_crc_mismatch",
			"firewall", "election"},
		{"no quorum", "quorum no\nnode d1\nnode d2 store=wal:_crc_mismatch", "fix the store on d2",
			"election"},
	} {
		got := fmt.Sprint(health.Merge("d1", reports(t, c.input), apitest.Now).Problems)
		if !strings.Contains(got, c.want) || strings.Contains(got, c.not) {
			t.Errorf("%s: want %q and no %q: %s", c.name, c.want, c.not, got)
		}
	}
}

// A worker that dies before it can report is not hung, and a restart of clusterd would not help.
func TestWorkerThatNeverComesUp(t *testing.T) {
	list := reports(t, "node d1\nnode d2\nnode d3")
	w := &list[0].Status.Workers[0]
	w.Alive, w.Gone, w.Seen = false, true, apitest.Now.Add(-time.Minute)
	if p := health.Merge("d2", list, apitest.Now).Problems[0]; p.Code != problem.CrashLoop || p.Remedies != nil {
		t.Errorf("got %+v", p)
	}
}

// The only director whose check passes is drained.
func TestFailingOwnerBesideADrainedSpare(t *testing.T) {
	list := reports(t, `node d1
node d2
inst d1 VI_1 BACKUP prio=1 heard=10.0.0.2
inst d2 VI_1 MASTER prio=110 best=140 lowered=web_exit_1_(-30)`)
	list[0].Status.Instances[0].Order = &node.VIPOrder{Node: "d1"}
	list[1].Status.Trackers = []node.TrackerStatus{{Name: "web", Kind: "script", Health: "bad"}}
	p := health.Merge("d1", list, apitest.Now).Problems[0]
	if p.Code != problem.OwnerCheck || fmt.Sprint(p.Remedies) != "[{ [clusterctl undrain d1]}]" {
		t.Errorf("got %+v", p)
	}
}

// A backup whose weighted check fails stays in BACKUP, but could not serve.
func TestBackupWithFailingCheck(t *testing.T) {
	list := reports(t, `node d1
node d2
node d3
inst d1 VI_1 MASTER prio=150
inst d2 VI_1 BACKUP prio=110 best=140 lowered=web_exit_1_(-30) heard=10.0.0.1
inst d3 VI_1 BACKUP prio=100 heard=10.0.0.1`)
	list[1].Status.Trackers = []node.TrackerStatus{{Name: "web", Kind: "script", Health: "bad"}}
	st := health.Merge("d1", list, apitest.Now)
	if next := st.VIPs[0].Next; next[0].Node != "d3" || next[1].Unfit != problem.Lowered || st.Nodes[1].State == "ready" {
		t.Errorf("next in line: %+v; d2 is %s", next, st.Nodes[1].State)
	}
}
