package health_test

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"quorate/api/apitest"
	"quorate/api/health"
	"quorate/internal/rules/fitness"
	"quorate/node"
	"quorate/vrrp"
)

// d2 blames the owner d1 for lost packets and failed probes. Each case gives some directors a gateway fault.
func TestGatewayFaultsAreCompared(t *testing.T) {
	for faulty, want := range map[string]string{
		"":      "CRITICAL path.probe []; DEGRADED link.loss []",
		"d1":    "CRITICAL path.finding [{ [clusterctl failover VI_1 --to d2]}]; CRITICAL path.probe []; DEGRADED link.loss []",
		"d2":    "DEGRADED path.finding []",
		"d1 d2": "DEGRADED path.finding []",
	} {
		reports, err := apitest.Reports(`node d1 committed=3 saved=3 vrrp=3 checker=3
node d2 committed=3 saved=3 vrrp=3 checker=3
inst d1 VI_1 MASTER prio=110 since=52h vip=10.0.0.100 heard=10.0.0.1 reason=startup
inst d2 VI_1 BACKUP prio=100 since=52h vip=10.0.0.100 heard=10.0.0.1 reason=startup
wrong d2 path.probe 10.0.0.100:80 text=fail critical=yes
wrong d2 link.loss d1 text=loss
`)
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range reports {
			facts := &fitness.Facts{}
			if r.Status.Instances[0].Fitness = facts; strings.Contains(faulty, r.Member.Name) {
				facts.Host.Add(fitness.Gateway)
				r.Status.Conditions = append(r.Status.Conditions,
					node.Condition{Kind: node.EventPathFinding, Case: fitness.Gateway, Text: "no route", Last: apitest.Now})
			}
		}
		var got []string
		for _, p := range health.Merge("d1", reports, apitest.Now).Problems {
			if p.Verdict != health.Healthy {
				got = append(got, fmt.Sprint(p.Verdict, " ", p.Code, " ", p.Remedies))
			}
		}
		if strings.Join(got, "; ") != want {
			t.Errorf("%q: got %q, want %s", faulty, got, want)
		}
	}
}

// A director that loses packets names that first, and the silence of a healthy one as its consequence.
func TestOwnLossExplainsSilence(t *testing.T) {
	reports, err := apitest.Reports(`node d1 committed=3 saved=3 vrrp=3 checker=3
node d2 committed=3 saved=3 vrrp=3 checker=3
`)
	if err != nil {
		t.Fatal(err)
	}
	reports[0].Status.Store.HasQuorum = false
	reports[0].Status.Conditions = []node.Condition{{Kind: node.EventPathFinding, Case: fitness.Loss, Text: "loss"}}
	reports[1].Status, reports[1].Err = nil, "no answer"
	problems := health.Merge("d1", reports, apitest.Now).Problems
	if len(problems) < 3 || problems[0].Code != "path.finding" {
		t.Fatalf("got %+v", problems)
	}
	for _, p := range problems[1:] {
		if p.Verdict != health.Healthy && p.ExplainedBy != "path.finding" {
			t.Errorf("%s stands alone: %s", p.Code, p.Text)
		}
	}
}

// If all links lose packets, no whole report arrives. The members' short notices still show the shared fault.
func TestAnnouncedLossIsMerged(t *testing.T) {
	reports, err := apitest.Reports(`node d1 committed=3 saved=3 vrrp=3 checker=3
node d2 committed=3 saved=3 vrrp=3 checker=3
node d3 committed=3 saved=3 vrrp=3 checker=3
`)
	if err != nil {
		t.Fatal(err)
	}
	loss := node.Condition{Kind: node.EventPathFinding, Case: fitness.Loss, Text: "loss"}
	reports[0].Status.Conditions, reports[0].Status.Store.HasQuorum = []node.Condition{loss}, false
	for k := 1; k < len(reports); k++ {
		reports[k].Status, reports[k].Err, reports[k].Loss = nil, "no answer", &loss
	}
	problems := health.Merge("d1", reports, apitest.Now).Problems
	if problems[0].Text != "d1, d2, d3: loss" || !strings.Contains(problems[0].Todo, "share") {
		t.Errorf("got %+v", problems)
	}
	for _, p := range problems {
		if strings.Contains(p.Text, "may be down") || strings.Contains(p.Todo, "clusterd") {
			t.Error(p.Text, p.Todo)
		}
	}
}

// The failed probes of a lossy backup are not shown, so the owner's remark about them is not either.
func TestClientsDisputeOnlyShownProbes(t *testing.T) {
	for _, lossy := range []bool{false, true} {
		reports, err := apitest.Reports(`node d1 committed=3 saved=3 vrrp=3 checker=3
node d2 committed=3 saved=3 vrrp=3 checker=3
wrong d2 path.probe 10.0.0.100:80 text=fail
`)
		if err != nil {
			t.Fatal(err)
		}
		reports[0].Status.Conditions = []node.Condition{{Kind: node.EventPathProbe, Subject: "10.0.0.100:80",
			Case: fitness.ClientsConnect, Remark: true, Text: "clients connect"}}
		if lossy {
			reports[1].Status.Conditions = append(reports[1].Status.Conditions,
				node.Condition{Kind: node.EventPathFinding, Case: fitness.Loss, Text: "loss"})
		}
		problems := fmt.Sprint(health.Merge("d1", reports, apitest.Now).Problems)
		if strings.Contains(problems, "clients connect") == lossy {
			t.Errorf("lossy: %t: %s", lossy, problems)
		}
	}
}

// A backup that misses a lossy owner's adverts claims the VIP for moments. Stopping it would only cost the quorum.
func TestClaimFollowsFromLoss(t *testing.T) {
	reports, err := apitest.Reports(`node d1 committed=3 saved=3 vrrp=3 checker=3
node d2 committed=3 saved=3 vrrp=3 checker=3
`)
	if err != nil {
		t.Fatal(err)
	}
	reports[0].Status.Conditions = []node.Condition{{Kind: node.EventPathFinding, Case: fitness.Loss, Text: "loss"},
		{Kind: node.EventVRRPClaimed, Subject: "VI_1", Peer: "10.0.0.2", Addr: netip.MustParseAddr("10.0.0.100"),
			Critical: true, Text: "10.0.0.2 answers for 10.0.0.100"}}
	reports[1].Status, reports[1].Err = nil, "no answer"
	problems := health.Merge("d1", reports, apitest.Now).Problems
	at := slices.IndexFunc(problems, func(p health.Problem) bool { return p.Kind == node.EventVRRPClaimed })
	if at < 0 || problems[at].ExplainedBy != "path.finding" || problems[at].Todo != "repair the packet loss first" {
		t.Errorf("got %+v", problems)
	}
}

func TestAnnouncedLossExplainsSilence(t *testing.T) {
	reports, err := apitest.Reports(`node d1 committed=3 saved=3 vrrp=3 checker=3
node d2 committed=3 saved=3 vrrp=3 checker=3
`)
	if err != nil {
		t.Fatal(err)
	}
	reports[1].Status, reports[1].Err = nil, "no answer"
	reports[1].Loss = &node.Condition{Kind: node.EventPathFinding, Case: fitness.Loss, Text: "loss"}
	if problems := health.Merge("d1", reports, apitest.Now).Problems; problems[0].Text != "d2: loss" {
		t.Errorf("got %+v", problems)
	}
}

func TestSuspectedLossAdvisesNoRestart(t *testing.T) {
	reports, err := apitest.Reports(`node d1 committed=3 saved=3 vrrp=3 checker=3
node d2 committed=3 saved=3 vrrp=3 checker=3
inst d1 VI_1 MASTER prio=110 since=52h vip=10.0.0.100 heard=10.0.0.1 reason=startup
`)
	if err != nil {
		t.Fatal(err)
	}
	reports[0].Status.Instances[0].Fitness = &fitness.Facts{Suspect: fitness.Loss}
	reports[1].Status, reports[1].Err, reports[1].Echo = nil, "no answer", health.EchoAnswered
	got := fmt.Sprint(health.Merge("d1", reports, apitest.Now).Problems)
	if !strings.Contains(got, "the link of d1 loses packets") || strings.Contains(got, "restart") {
		t.Error(got)
	}
}

// The owner's packet loss can cost a pair the quorum that "failover" needs.
func TestFailingOwnerWithoutQuorum(t *testing.T) {
	reports, err := apitest.Reports(`quorum no
node d1 committed=3 saved=3 vrrp=3 checker=3
node d2 committed=3 saved=3 vrrp=3 checker=3
inst d1 VI_1 MASTER prio=110 since=52h vip=10.0.0.100 heard=10.0.0.1 reason=startup
inst d2 VI_1 BACKUP prio=100 since=52h vip=10.0.0.100 heard=10.0.0.1 reason=startup
`)
	if err != nil {
		t.Fatal(err)
	}
	owner, backup := reports[0].Status, reports[1].Status
	owner.Conditions = []node.Condition{{Kind: node.EventPathFinding, Case: fitness.Loss, Text: "loss"}}
	owner.Instances[0].Fitness, backup.Instances[0].Fitness = &fitness.Facts{}, &fitness.Facts{}
	owner.Instances[0].Fitness.Host.Add(fitness.Loss)
	got := fmt.Sprint(health.Merge("d2", reports, apitest.Now).Problems)
	if !strings.Contains(got, "on d1: clusterctl drain d1 --local") || strings.Contains(got, "election") {
		t.Error(got)
	}
	backup.Instances[0].Fitness.Suspect = fitness.Loss
	if got := fmt.Sprint(health.Merge("d2", reports, apitest.Now).Problems); strings.Contains(got, "drain") {
		t.Errorf("the backup is about to find the same fault: %s", got)
	}
}

func TestOpeningStoreNeedsNoRepair(t *testing.T) {
	reports, err := apitest.Reports("quorum no\nnode d1\nnode d2 store=opening")
	if err != nil {
		t.Fatal(err)
	}
	reports[1].Status.Started = reports[1].Status.Time
	got := fmt.Sprint(health.Merge("d1", reports, apitest.Now).Problems)
	if !strings.Contains(got, "has just started on d2") || strings.Contains(got, "fix the") {
		t.Error(got)
	}
}

// While the owner's clients fail, the remedy is one that can work, and that has not just been tried.
func TestRemedyForFailedClients(t *testing.T) {
	for situation, want := range map[string]string{
		"plain":  "[{ [clusterctl failover VI_1 --to d2]}]",
		"undone": "[]",
		"alone":  "[{d1 [clusterctl drain d1 --local]}]",
	} {
		reports, err := apitest.Reports(`node d1 committed=3 saved=3 vrrp=3 checker=3
node d2 committed=3 saved=3 vrrp=3 checker=3
inst d1 VI_1 MASTER prio=110 since=52h vip=10.0.0.100 heard=10.0.0.1 reason=startup
inst d2 VI_1 BACKUP prio=100 since=52h vip=10.0.0.100 heard=10.0.0.1 reason=startup
`)
		if err != nil {
			t.Fatal(err)
		}
		owner := reports[0].Status
		owner.Instances[0].Fitness, reports[1].Status.Instances[0].Fitness = &fitness.Facts{}, &fitness.Facts{}
		owner.Instances[0].Fitness.Host.Add(fitness.Clients)
		owner.Conditions = []node.Condition{{Kind: node.EventPathFinding, Case: fitness.Clients,
			Subject: "10.0.0.100:80", Text: "fail", Critical: true, Last: apitest.Now}}
		switch situation {
		case "undone":
			owner.Conditions = append(owner.Conditions,
				node.Condition{Kind: node.EventVRRPHealing, Case: fitness.Returned, Subject: "VI_1", Remark: true})
		case "alone":
			owner.Store.HasQuorum, reports[1].Status, reports[1].Err = false, nil, "no answer"
		}
		problems := health.Merge("d1", reports, apitest.Now).Problems
		at := slices.IndexFunc(problems, func(p health.Problem) bool { return p.Case == fitness.Clients })
		if at < 0 || fmt.Sprint(problems[at].Remedies) != want {
			t.Errorf("%s: got %+v, want %s", situation, problems, want)
		}
	}
}

// A full conntrack table drops pings and adverts too, so it comes first and explains those findings. It does
// not explain a lost route, or a finding of another director.
func TestFullTableExplainsLostPings(t *testing.T) {
	reports, err := apitest.Reports(`node d1 committed=3 saved=3 vrrp=3 checker=3
node d2 committed=3 saved=3 vrrp=3 checker=3
wrong d1 vrrp.filtered VI_1 text=dropped
`)
	if err != nil {
		t.Fatal(err)
	}
	byDirector := [][]vrrp.Case{{fitness.Loss, fitness.Gateway, fitness.NoRoute, "tables"}, {fitness.MTU}}
	for k, findings := range byDirector {
		for _, name := range findings {
			reports[k].Status.Conditions = append(reports[k].Status.Conditions,
				node.Condition{Kind: node.EventPathFinding, Case: name, Text: string(name)})
		}
	}
	const want = "tables<; loss<path.finding; gateway<path.finding; vrrp.filtered<path.finding; route<; mtu<"
	for _, asked := range []string{"d1", "d2"} {
		var got []string
		for _, p := range health.Merge(asked, reports, apitest.Now).Problems {
			if p.Verdict != health.Healthy {
				got = append(got, fmt.Sprint(cmp.Or(p.Case, string(p.Code)), "<", p.ExplainedBy))
			}
		}
		if strings.Join(got, "; ") != want {
			t.Errorf("on %s: got %q, want %s", asked, got, want)
		}
	}
}
