package healer

import (
	"slices"
	"testing"
	"time"

	"quorate/api"
	"quorate/api/apitest"
	"quorate/api/health"
	"quorate/internal/rules/fitness"
	"quorate/internal/rules/heal"
	"quorate/node"
	"quorate/node/directors"
)

// failingTrio returns the reports of an owner d1 that has lost its route, and of the backups d2 and d3.
func failingTrio(t *testing.T) []health.Report {
	reports, err := apitest.Reports(`node d1 committed=3 saved=3 vrrp=3 checker=3
		node d2 committed=3 saved=3 vrrp=3 checker=3
		node d3 committed=3 saved=3 vrrp=3 checker=3
		inst d1 VI_1 MASTER prio=150 since=52h vip=10.0.0.100 heard=10.0.0.1
		inst d2 VI_1 BACKUP prio=120 since=52h vip=10.0.0.100 heard=10.0.0.1
		inst d3 VI_1 BACKUP prio=100 since=52h vip=10.0.0.100 heard=10.0.0.1`)
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range reports {
		in := &r.Status.Instances[0]
		in.Base, in.Best, in.Fitness = in.Priority, in.Priority, &fitness.Facts{}
		in.Preempt, in.Heal = true, true
		r.Status.Time = apitest.Now
		for k := range r.Status.Workers {
			r.Status.Workers[k].Reported = 3
		}
	}
	owner := reports[0].Status
	owner.Instances[0].Fitness.Host.Add(fitness.NoRoute)
	owner.Conditions = append(owner.Conditions,
		node.Condition{Kind: node.EventPathFinding, Case: fitness.NoRoute, Last: apitest.Now})
	return reports
}

// healsAfter returns when a backup takes the VIP automatically, or an hour if it does not.
func healsAfter(reports []health.Report, name string) time.Duration {
	var m heal.Machine
	for now := time.Second; now < time.Minute; now += 500 * time.Millisecond {
		var look heal.Look
		for _, r := range reports {
			if report := reportOf(r.Member.Name, r.Status); r.Member.Name == name {
				look.Own = report
			} else {
				look.Members = append(look.Members, r.Member.Name)
				m.Step(now, heal.Heard{Report: report, AskedAt: now})
			}
		}
		m.Step(now, look)
		for _, a := range m.Ready() {
			if _, moves := a.(heal.Write); moves {
				return now
			}
			if test, is := a.(heal.Test); is {
				passes := slices.Repeat([]fitness.Verdict{fitness.Fit}, len(test.List))
				m.Step(now, heal.Tested{Verdicts: passes})
			}
		}
	}
	return time.Hour
}

// Status, drain, failover and heal all pass over a backup with a bar, and choose the same director instead.
func TestAllAgreeOnSuccessor(t *testing.T) {
	knows := func(c node.Condition) func(*api.NodeStatus) {
		return func(st *api.NodeStatus) { st.Conditions = append(st.Conditions, c) }
	}
	for _, c := range []struct {
		name, want string
		forced     bool // "failover --to d2 --force" is accepted
		trouble    func(d2 *api.NodeStatus)
	}{
		{"sound", "d2", true, func(*api.NodeStatus) {}},
		{"once mute", "d2", true,
			knows(node.Condition{Kind: node.EventVRRPMute, Subject: "VI_1", Remark: true})},
		{"mute", "d3", false, knows(node.Condition{Kind: node.EventVRRPMute, Subject: "VI_1"})},
		{"no IPVS", "d3", true, knows(node.Condition{Kind: node.EventIPVSMissing})},
		{"no listener", "d3", true,
			func(st *api.NodeStatus) { st.Instances[0].Fitness.Ports.Add("10.0.0.100:80") }},
		{"crashing", "d3", true, func(st *api.NodeStatus) {
			at := slices.IndexFunc(st.Workers, func(w api.WorkerStatus) bool { return w.Worker == "vrrp" })
			st.Workers[at].Restarts = 5
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			reports := failingTrio(t)
			c.trouble(reports[1].Status)
			var all directors.All
			for _, r := range reports {
				all.List = append(all.List, reportOf(r.Member.Name, r.Status).One)
			}
			target := func(_ []node.VIPOrder, moves []directors.Move, err error) string {
				if err != nil {
					return err.Error()
				}
				return moves[0].To
			}
			status := health.Merge("d1", reports, apitest.Now)
			chosen := map[string]string{
				"status":   status.VIPs[0].Next[0].Node,
				"remedy":   status.Problems[0].Remedies[0].Command[4], // clusterctl failover VI_1 --to NODE
				"drain":    target(all.Drain(node.VIPOrder{Node: "d1", Time: apitest.Now}, false)),
				"failover": target(all.Failover("VI_1", node.VIPOrder{})),
				"heal":     "d2",
			}
			if healsAfter(reports, "d3") < healsAfter(reports, "d2") {
				chosen["heal"] = "d3"
			}
			for by, got := range chosen {
				if got != c.want {
					t.Errorf("%s chooses %s, want %s", by, got, c.want)
				}
			}
			if heals := healsAfter(reports, "d2") < time.Hour; heals != (c.want == "d2") {
				t.Errorf("d2 takes the VIP automatically: %t", heals)
			}
			for insist, want := range map[bool]bool{false: c.want == "d2", true: c.forced} {
				all.Insist = insist
				if _, _, err := all.Failover("VI_1", node.VIPOrder{Node: "d2"}); (err == nil) != want {
					t.Errorf("failover --to d2 --force=%t: %v", insist, err)
				}
			}
		})
	}
}
