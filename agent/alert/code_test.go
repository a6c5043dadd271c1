package alert

import (
	"slices"
	"testing"
	"time"

	"quorate/api"
	"quorate/api/apitest"
	"quorate/api/health"
	"quorate/cluster"
	"quorate/node"
)

func TestProblemsHaveCodes(t *testing.T) {
	for want, p := range map[string]health.Problem{
		"vrrp.filtered": {Subject: "VI_1", On: []string{"d2"}, Kind: node.EventVRRPFiltered,
			Text: "VI_1 on d2: this host's firewall drops adverts"},
		"vrrp.double":        {Subject: "VI_1", Text: "VI_1: TWO OWNERS d1 + d2; neither receives the other's adverts"},
		"vrrp.no-owner":      {Subject: "VI_1", Text: "VI_1: NO OWNER among the reachable members"},
		"cluster.no-quorum":  {Subject: "fra", Text: "NO QUORUM: d2, d3 do not answer"},
		"member.unreachable": {Subject: "d3", Text: "d3 does not answer: nothing listens at 10.0.0.3:8377"},
		"":                   {Subject: "d1", Text: "d1: its clock is 7s behind the other members"},
	} {
		s := newSender()
		p.Verdict = health.Degraded
		s.status.Nodes = []health.NodeLine{{Name: "d3", State: "unreachable"}}
		for _, problems := range [][]health.Problem{{p}, nil} { // the resolve has the code too
			s.status.Problems = problems
			s.run(time.Minute)
			if !slices.ContainsFunc(s.m.Told(), func(t Told) bool {
				return t.Alert.Code == want && t.Alert.Over == (problems == nil)
			}) {
				t.Errorf("want the code %q: %+v", want, s.m.Told())
			}
		}
	}
}

// Some codes depend on the wording of the status.
func TestCodesOfARealStatus(t *testing.T) {
	for state, want := range map[string]string{"MASTER": "vrrp.double", "FAULT": codeNoOwner} {
		reports := []health.Report{{Member: cluster.Member{ID: 3, Name: "d3"}, Err: "connection refused"}}
		for _, name := range []string{"d1", "d2"} {
			reports = append(reports, health.Report{Member: cluster.Member{Name: name}, Status: &api.NodeStatus{
				Name: name, Time: epoch, Workers: []api.WorkerStatus{{Worker: "vrrp", Alive: true}},
				Instances:  []node.InstanceStatus{{Name: "VI_1", State: state}},
				Conditions: []node.Condition{{Kind: node.EventVRRPFiltered, Subject: "VI_1", Text: "filtered"}}}})
		}
		var codes []string
		for _, p := range health.Merge("d1", reports, epoch).Problems {
			codes = append(codes, codeOf(p, map[string]bool{"d3": true}))
		}
		for _, code := range []string{want, "vrrp.filtered", codeNoQuorum, codeUnreachable} {
			if !slices.Contains(codes, code) {
				t.Errorf("%s is missing from %q", code, codes)
			}
		}
	}
}

// Lost sessions and lost BFD with one router are separate alerts, and each covers all directors.
func TestBGPAlerts(t *testing.T) {
	reports, err := apitest.Reports("node d1\nnode d2\nnode d3\nsession d1 10.0.0.254 down flaps=1\n" +
		"session d2 10.0.0.254 down flaps=1\nsession d3 10.0.0.254 up bfd=down\nroute d1 10.9.0.1 no-session med=1\n")
	if err != nil {
		t.Fatal(err)
	}
	s := newSender()
	s.status.Problems = health.Merge("d1", reports, epoch).Problems
	s.run(time.Minute)
	var got []string
	for _, told := range s.m.Told() {
		got = append(got, told.Alert.Code+" "+told.Alert.Severity)
	}
	slices.Sort(got)
	if want := []string{"bgp.down warning", "bgp.down warning", "route.withdrawn critical"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// reportedBy returns the problems of a status in which each director reports all conditions.
func reportedBy(conditions []node.Condition, directors ...string) []health.Problem {
	var reports []health.Report
	for _, name := range directors {
		reports = append(reports, health.Report{Member: cluster.Member{Name: name},
			Status: &api.NodeStatus{Name: name, Time: epoch, Conditions: conditions}})
	}
	return slices.DeleteFunc(health.Merge("d1", reports, epoch).Problems,
		func(p health.Problem) bool { return p.Kind == "" })
}

// The status names the director in a problem's text only while no other director has that problem.
func TestAlertStaysOpenWhenAProblemSpreads(t *testing.T) {
	deaf := []node.Condition{{Kind: node.EventVRRPDeaf, Subject: "VI_1",
		Text: "this director receives no adverts from the owner"}}
	s := newSender()
	for _, directors := range [][]string{{"d2"}, {"d2", "d3"}, {"d2"}} {
		s.status.Problems = reportedBy(deaf, directors...)
		if sent := s.run(10 * time.Minute); len(sent) != 1 {
			t.Errorf("problem on %s: want one alert, about the director that changed; got %q", directors, sent)
		}
	}
}

func TestProblemsThatBeginAlikeHaveSeparateAlerts(t *testing.T) {
	s := newSender()
	s.status.Problems = reportedBy([]node.Condition{
		{Kind: node.EventVRRPNoLease, Subject: "VI_1", Text: "this director cannot become owner: it has no lease"},
		{Kind: node.EventVRRPMute, Subject: "VI_1", Text: "this director cannot become owner: adverts are lost"},
	}, "d2")
	if sent := s.run(time.Minute); len(sent) != 2 {
		t.Errorf("want two alerts, got %q", sent)
	}
}
