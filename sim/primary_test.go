package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"quorate/api/health"
	"quorate/api/why"
	"quorate/internal/rules/problem"
	"quorate/node"
)

// primaryConf has a sync group of which only DB tracks the primary, and two kinds of VIP for the replicas.
func primaryConf() string {
	conf := "vrrp_script leader {\n script /bin/true\n primary\n}\nvrrp_script chk {\n script /bin/true\n}\n" +
		"vrrp_sync_group G {\n group {\n DB\n POOL\n }\n}\n"
	for k, in := range [][2]string{{"DB", "leader"}, {"POOL", "chk"}, {"ONLY", "leader weight 0 reverse"},
		{"RATHER", "leader weight 50 reverse"}} {
		// Two replicas of equal priority would take over in the same instant, and warn of each other.
		conf += fmt.Sprintf("vrrp_instance %s {\n interface eth0\n virtual_router_id %d\n @^d3 priority 100\n "+
			"@d3 priority 90\n virtual_ipaddress {\n 10.0.0.%[2]d\n }\n track_script {\n %s\n }\n}\n", in[0], 100+k, in[1])
	}
	return conf
}

// After a switchover to d2, status and why explain the present state, and not that switchover.
func TestPrimaryAfterSwitchover(t *testing.T) {
	t.Parallel()
	for _, x := range []struct {
		name, verbs string
		verdict     health.Verdict
		because     string
	}{
		{"power loss", "crash d2;run 5s", health.Critical, "adverts from the last owner, d2, stopped"},
		{"power loss long ago", "crash d2;run 400s", health.Critical, "adverts from the last owner, d2, stopped"},
		{"stop", "stop d2;run 5s", health.Critical, "d2, stopped: clusterd is not running on that host"},
		{"the check fails", "script d2 leader exit=1;run 5s", health.Critical,
			"d2: script leader, which marks the primary, stopped passing ("},
		{"the check fails beside a dead replica", "crash d1;run 9s;script d2 leader exit=1;run 5s", health.Critical,
			"d2: script leader, which marks the primary, stopped passing ("},
		{"the check recovers", "script d2 leader exit=1;run 5s;script d2 leader exit=0;run 20s", health.Healthy,
			"d2: script leader, which marks the primary, passed again after a failure ("},
	} {
		t.Run(x.name, func(t *testing.T) {
			c := newSchedule(t, 1)
			c.do("world nodes=(d1,d2,d3)")
			c.do("push\n%s", primaryConf())
			c.observer = newObserver(c.s.World())
			c.wait(15)
			for verb := range strings.SplitSeq("script d1 leader exit=1;run 3s;script d2 leader exit=0;run 20s;"+x.verbs, ";") {
				c.do("%s", verb)
			}
			reports, ev := c.ask(c.w.members[2])
			st := health.Merge("d3", reports, c.wall(c.w.Now()))
			why.Annotate(st, ev)
			if l := st.VIPs[0]; st.Verdict != x.verdict || l.Unseen || !strings.Contains(l.Because, x.because) {
				t.Errorf("%s, %+v; want %s, %q", st.Verdict, l, x.verdict, x.because)
			}
		})
	}
}

func TestPrimaryDiagnosis(t *testing.T) {
	t.Parallel()
	for _, x := range []struct {
		name, verbs string
		verdict     health.Verdict
		problems    string // those that are no consequence
		cause       problem.Reason
	}{
		{"one primary", "", health.Healthy, "", ""},
		{"switchover", "script d1 leader exit=1;run 3s;script d2 leader exit=0", health.Healthy, "",
			problem.PrimaryChanged},
		{"none", "script d1 leader exit=1", health.Critical, "primary.none leader", problem.PrimaryChanged},
		{"two", "script d2 leader exit=0", health.Critical, "primary.several leader", ""},
		{"all", "script d2 leader exit=0;script d3 leader exit=0", health.Critical, "primary.several leader", ""},
		{"a replica has a real fault", "script d2 chk exit=1", health.Degraded, "vrrp.fault POOL", ""},
		{"the primary has a real fault", "script d1 chk exit=1", health.Critical,
			"vrrp.no-owner DB,vrrp.no-owner POOL", ""},
		{"the primary is unreachable", "stop d1", health.Critical,
			"vrrp.no-owner DB,vrrp.no-owner POOL,member.unreachable d1", ""},
		{"promotion after a power loss", "crash d1;run 20s;script d2 leader exit=0", health.Degraded,
			"member.unreachable d1", problem.PrimaryChanged},
	} {
		t.Run(x.name, func(t *testing.T) {
			c := newSchedule(t, 1)
			c.do("world nodes=(d1,d2,d3)")
			c.do("push\n%s", primaryConf())
			c.observer = newObserver(c.s.World())
			c.wait(15)
			for verb := range strings.SplitSeq(x.verbs, ";") {
				if verb != "" {
					c.do("%s", verb)
				}
			}
			c.wait(20)
			reports, ev := c.ask(c.w.members[2])
			st := health.Merge("d3", reports, c.wall(c.w.Now()))
			var got []string
			for _, p := range st.Problems {
				if p.Verdict != health.Healthy && p.ExplainedBy == "" {
					got = append(got, string(p.Code)+" "+p.Subject)
				}
				t.Log(p.Text, " -> ", p.Todo)
			}
			if st.Verdict != x.verdict || strings.Join(got, ",") != x.problems {
				t.Errorf("%s %q, want %s %q", st.Verdict, got, x.verdict, x.problems)
			}
			if x.verdict == health.Healthy {
				if slices.ContainsFunc(st.Nodes, func(n health.NodeLine) bool {
					return n.State != "ready" || n.Faults > 0
				}) {
					t.Errorf("a director is shown as broken: %+v", st.Nodes)
				}
				if at := slices.IndexFunc(ev.Entries, func(e node.Entry) bool { return e.Warn }); at >= 0 {
					t.Errorf("a warning in the journal: %+v", ev.Entries[at])
				}
			}
			for _, name := range []string{"DB", "POOL", "G"} {
				if x.cause == "" {
					break
				}
				story, err := why.Explain(ev, name, 0)
				if err != nil || !slices.Equal(story.Cause.Reasons, reasons(x.cause)) {
					t.Fatalf("why %s: %+v, %v; want %s", name, story, err, x.cause)
				}
				t.Log(story.Because)
			}
		})
	}
}
