package health_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"quorate/api"
	"quorate/api/apitest"
	"quorate/api/health"
	"quorate/internal/rules/fitness"
	"quorate/internal/rules/problem"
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

func TestRemedyNamesOneScript(t *testing.T) {
	list := reports(t, "node d1\ninst d1 VI_1 FAULT prio=150")
	in := &list[0].Status.Instances[0]
	in.Reason, in.Failing = "track-failed", []string{"d", "blk"}
	list[0].Status.Trackers = []node.TrackerStatus{{Name: "blk", Kind: "script", Health: "bad"},
		{Name: "d", Kind: "script", Health: "bad"}}
	todo := health.Merge("d1", list, apitest.Now).Problems[0].Todo
	if !strings.Contains(todo, "clusterctl events d;") || !strings.HasSuffix(todo, "clusterctl probe d") {
		t.Error(todo)
	}
}

// NEXT IN LINE is about planned moves, so status says when a failure would choose a director that cannot serve.
func TestUnfitSuccessor(t *testing.T) {
	list := reports(t, `node d1
node d2
node d3
inst d1 VI_1 MASTER prio=150
inst d2 VI_1 BACKUP prio=140 heard=10.0.0.1
inst d3 VI_1 BACKUP prio=100 heard=10.0.0.1`)
	for _, r := range list {
		r.Status.Instances[0].Fitness = &fitness.Facts{}
	}
	remedies := func() (all []string) {
		for _, p := range health.Merge("d1", list, apitest.Now).Problems {
			if p.Case == "unfit-successor" {
				all = append(all, p.Remedies[0].Command...)
			}
		}
		return all
	}
	list[1].Status.Instances[0].Fitness.Host.Add("service-filter")
	if got := remedies(); !slices.Equal(got, []string{"clusterctl", "drain", "d2"}) {
		t.Errorf("d2 is unfit, and the remedy is %q", got)
	}
	list[2].Status.Instances[0].Fitness.Host.Add("service-filter")
	if got := remedies(); got != nil {
		t.Errorf("no backup is fit, and the remedy is %q", got)
	}
}

// Only the asking member's own view of the leader shows that heartbeats arrive.
func TestLeaderThatOnlyOthersHear(t *testing.T) {
	list := reports(t, "node d1\nnode d2\nnode d3")
	for _, r := range list {
		r.Status.Store.Leader = list[1].Member.ID
	}
	list[0].Status.Store.Leader, list[0].Status.Store.HasQuorum = 0, false
	list[1].Status, list[1].Failure, list[1].Echo, list[1].Err = nil, problem.TimedOut, health.EchoAnswered, "timeout"
	st := health.Merge("d1", list, apitest.Now)
	if text, _ := st.Silence(list[1], list); st.Leader != "d2" || !strings.Contains(text, "firewall") {
		t.Errorf("the leader is %q; %s", st.Leader, text)
	}
}

// problemsOf returns the texts, advice and remedies of d1's status.
func problemsOf(list []health.Report) (all string) {
	for _, p := range health.Merge("d1", list, apitest.Now).Problems {
		all += fmt.Sprintln(p.Text, p.Todo, p.Remedies)
	}
	return all
}

// After a swap of addresses, each director asks its own host for the other, and hears its former address.
func TestSwappedAddresses(t *testing.T) {
	list := reports(t, "node d1\nnode d2")
	list[0].Status.Store.Leader, list[0].Status.Store.HasQuorum = 0, false
	list[0].Status.Location = &api.Location{Missing: true, Unlisted: list[1].Member.Address}
	list[0].Status.Instances = []node.InstanceStatus{{Name: "VI_1", State: "BACKUP",
		VIPs: []string{"10.0.0.100"}, Master: api.HostOf(list[0].Member)}}
	list[1].Status, list[1].Failure, list[1].Err = nil, problem.NotListening, "connection refused"
	got := problemsOf(list)
	if !strings.Contains(got, "d1 now has its address") {
		t.Errorf("the swap is not named:\n%s", got)
	}
	for _, wrong := range []string{"systemctl start clusterd", "d1 sent adverts"} {
		if strings.Contains(got, wrong) {
			t.Errorf("status says %q:\n%s", wrong, got)
		}
	}
}

func TestRestoredFromBeforeRekey(t *testing.T) {
	list := reports(t, "node d1\nnode d2\nnode d3")
	list[0].Status.Conditions = []node.Condition{{Kind: node.EventPortRekeyed, Case: "d2", Text: "refused"}}
	list[1].Status, list[1].Failure, list[1].Err = nil, problem.WrongKey, "wrong key"
	got := problemsOf(list)
	if !strings.Contains(got, "restored") || strings.Contains(got, "taken its IP address") {
		t.Errorf("the restore is not named:\n%s", got)
	}
}
