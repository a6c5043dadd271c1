package health_test

import (
	"fmt"
	"strings"
	"testing"

	"quorate/api/apitest"
	"quorate/api/health"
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

func TestCrashLoopIsFlap(t *testing.T) {
	const (
		back = `inst d1 VI_1 MASTER since=%[1]s was=1 reason=preempt detail=priority_150_>_100_from_10.0.0.2,
			inst d2 VI_1 BACKUP since=%[1]s was=%[2]d reason=higher-priority`
		away = `inst d1 VI_1 BACKUP since=%[1]s reason=startup
			inst d2 VI_1 MASTER since=%[1]s was=%[2]d reason=master-down detail=no_advert_from_10.0.0.1`
	)
	for _, c := range []struct {
		instances, since    string
		takeovers, restarts int
		want                string
	}{
		{back, "9s", 3, 3, "flap"},
		{away, "9s", 3, 3, "flap"},
		{back, "9s", 3, 1, "preempt"},     // one restart, such as an upgrade
		{away, "9s", 1, 3, "master-down"}, // the VIP moved once
		{away, "2h", 3, 3, "master-down"}, // before the crashes began
	} {
		list := reports(t, "node d1\nnode d2\n"+fmt.Sprintf(c.instances, c.since, c.takeovers))
		list[0].Status.Workers[0].Restarts = c.restarts
		if got := health.Merge("d1", list, apitest.Now).VIPs[0]; got.Reason != c.want {
			t.Errorf("%+v: got %s: %s", c, got.Reason, got.Detail)
		}
	}
}
