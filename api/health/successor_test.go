package health_test

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"quorate/api/apitest"
	"quorate/api/health"
	"quorate/internal/rules/fitness"
	"quorate/node"
	"quorate/node/directors"
)

// troubles are what can be wrong with the director at an index. The owner has index 0.
var troubles = map[string]func(reports []health.Report, at int){
	"a failing check": func(reports []health.Report, at int) {
		st := reports[at].Status
		st.Trackers = []node.TrackerStatus{{Name: "chk", Kind: "script", Health: "bad"}}
		in := &st.Instances[0]
		in.Priority, in.Lowered, in.Failing, in.Fitness.Check = in.Priority-10, "chk fails", []string{"chk"}, "chk"
		in.Fitness.Trackers.Add("chk")
	},
	"no listener": func(reports []health.Report, at int) {
		reports[at].Status.Instances[0].Fitness.Ports.Add("10.0.0.100:80")
	},
	"no gateway": func(reports []health.Report, at int) {
		st := reports[at].Status
		st.Instances[0].Fitness.Host.Add(fitness.Gateway)
		st.Conditions = append(st.Conditions,
			node.Condition{Kind: node.EventPathFinding, Case: fitness.Gateway, Text: "no gateway", Last: apitest.Now})
	},
	"missing connections": func(reports []health.Report, at int) {
		if at > 0 {
			reports[at].Status.Instances[0].Fitness.Sync = fitness.Missing
		}
	},
	"a drain, or priority 255": func(reports []health.Report, at int) {
		if in := &reports[at].Status.Instances[0]; at == 0 {
			in.Priority, in.Base, in.Best = in.Priority+105, 255, 255
		} else {
			addOrder(reports, at, node.VIPOrder{Node: reports[at].Member.Name, By: "operator", Time: apitest.Now})
		}
	},
	"an automatic failover away from it": func(reports []health.Report, at int) {
		if at > 0 && reports[0].Status.Instances[0].Order == nil {
			addOrder(reports, 0, node.VIPOrder{Node: "d1", Instance: "VI_1", Priority: 150, By: "clusterd@d1",
				Time: apitest.Now, Replaces: reports[at].Member.Name, Finding: "10.0.0.100:80"})
		}
	},
}

func addOrder(reports []health.Report, at int, o node.VIPOrder) {
	reports[at].Status.Instances[0].Order = &o
	for _, r := range reports {
		r.Status.Orders = append(r.Status.Orders, o)
	}
}

func drawTrio(t *rapid.T) (reports []health.Report, all directors.All) {
	var text string
	for k, priority := range []int{150, 120, 100} {
		text += fmt.Sprintf("node d%d committed=3 saved=3 vrrp=3 checker=3\n"+
			"inst d%[1]d VI_1 %s prio=%d best=%[3]d since=52h vip=10.0.0.100 heard=10.0.0.1 reason=startup\n",
			k+1, []string{"MASTER", "BACKUP", "BACKUP"}[k], priority)
	}
	reports, err := apitest.Reports(text)
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range reports {
		in := &r.Status.Instances[0]
		in.Base, in.Preempt, in.Fitness = in.Best, true, &fitness.Facts{}
	}
	for k, r := range reports {
		names := rapid.SliceOfNDistinct(rapid.SampledFrom(slices.Sorted(maps.Keys(troubles))), 0, 2, rapid.ID)
		for _, name := range names.Draw(t, r.Member.Name) {
			troubles[name](reports, k)
		}
	}
	all.Orders = reports[0].Status.Orders
	for _, r := range reports {
		all.List = append(all.List,
			directors.One{Name: r.Member.Name, Instances: r.Status.Instances, Trackers: r.Status.Trackers})
	}
	return reports, all
}

// The command accepts each failover that the status recommends. Without --to, it chooses the first director of NEXT IN
// LINE. A director that an automatic failover has replaced is marked there.
func TestStatusAgreesWithFailover(t *testing.T) {
	recommended := 0
	rapid.Check(t, func(t *rapid.T) {
		reports, all := drawTrio(t)
		status := health.Merge("d1", reports, apitest.Now)
		for _, p := range status.Problems {
			for _, r := range p.Remedies {
				if at := slices.Index(r.Command, "--to"); at > 0 {
					recommended++
					if _, _, err := all.Failover("VI_1", node.VIPOrder{Node: r.Command[at+1]}); err != nil {
						t.Errorf("%s recommends %v: %v", p.Code, r.Command, err)
					}
				}
			}
		}
		next := status.VIPs[0].Next
		if _, moves, err := all.Failover("VI_1", node.VIPOrder{}); err == nil && moves[0].To != next[0].Node {
			t.Errorf("the failover goes to %s, but the line is %+v", moves[0].To, next)
		}
		for _, c := range next {
			replaced := slices.ContainsFunc(all.Orders, func(o node.VIPOrder) bool { return o.Replaces == c.Node })
			if replaced && c.Unfit == "" && reports[c.Node[1]-'1'].Status.Instances[0].Order == nil {
				t.Errorf("%s is not marked", c.Node)
			}
		}
	})
	if recommended == 0 {
		t.Error("no failover was recommended")
	}
}
