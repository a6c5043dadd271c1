package alert

import (
	"crypto/rand"
	"slices"
	"testing"
	"time"

	"quorate/api"
	"quorate/api/apitest"
	"quorate/api/health"
	"quorate/cluster"
	"quorate/internal/rules/problem"
	"quorate/node"
)

// Operators route on these codes, which release 25d85773 has too. The resolution has the code as well.
func TestProblemsHaveCodes(t *testing.T) {
	for state, want := range map[string]string{"MASTER": "vrrp.double", "FAULT": "vrrp.no-owner"} {
		s := newSender()
		s.sees(t, "node d1\nnode d2\naway d3 err=gone\nquorum no\nwrong d2 vrrp.filtered VI_1 text=filtered\n"+
			"inst d1 VI_1 "+state+"\ninst d2 VI_1 "+state)
		for _, over := range []bool{false, true} {
			alerts := s.alerts(time.Minute)
			for _, code := range []string{want, "vrrp.filtered", "cluster.no-quorum", "member.unreachable"} {
				if !slices.ContainsFunc(alerts, func(a Alert) bool { return a.Code == code && a.Over == over }) {
					t.Errorf("no alert has the code %s and over=%t: %+v", code, over, alerts)
				}
			}
			s.sees(t, "node d1\nnode d2\nnode d3\ninst d1 VI_1 MASTER\ninst d2 VI_1 BACKUP")
		}
	}
}

// Whether its subject is a listed service makes no difference.
func TestEveryCriticalCodeNotifies(t *testing.T) {
	for _, spec := range problem.All() {
		if spec.Worst != problem.Critical {
			continue
		}
		for _, subject := range []string{"VI_1", web} {
			s := newSender()
			s.sees(t, "node d1\nsvc d1 tcp_10.0.0.100:80 up=10.0.1.1:80")
			s.status.Problems = []health.Problem{{Verdict: health.Critical, Code: spec.Code, Subject: subject}}
			if spec.AsService() && subject == web {
				s.sees(t, "node d1\nsvc d1 tcp_10.0.0.100:80 down=10.0.1.1:80")
				if s.status.Problems[0].Code != spec.Code {
					t.Fatalf("the test cannot cause %s", spec.Code)
				}
			}
			if got := s.alerts(time.Minute); len(got) == 0 || got[0].Severity != "critical" || got[0].Subject != subject {
				t.Errorf("%s of %s: %+v", spec.Code, subject, got)
			}
		}
	}
}

const web = "tcp 10.0.0.100:80"

func TestRefusedServiceNotifies(t *testing.T) {
	reports := parse(t, "node d1\nsvc d1 tcp_10.0.0.100:80 up=10.0.1.1:80\n"+
		"wrong d1 ipvs.refused - text=refused critical=yes")
	reports[0].Status.Conditions[0].Subject = web
	s := newSender()
	s.status = *health.Merge("d1", reports, epoch)
	if got := s.alerts(time.Minute); len(got) != 1 || got[0].Code != "ipvs.refused" || got[0].Severity != "critical" {
		t.Errorf("got %+v", got)
	}
}

func TestNoOwnerStaysOpenThroughoutItsOutage(t *testing.T) {
	const d1, d2 = "node d1\ninst d1 VI_1 FAULT detail=exit_1\n", "node d2\ninst d2 VI_1 FAULT detail=exit_1\n"
	s := newSender()
	for _, step := range []struct{ reports, want string }{
		{d1 + d2 + "node d3", "opened"},
		{d1 + "away d2 err=gone\nnode d3", ""},
		{d1 + "away d2 err=gone\naway d3 err=gone\nquorum no", ""},
		{"node d1\nwitness d1\naway d2 err=gone\naway d3 err=gone\nquorum no", ""},
		{d1 + d2 + "node d3", ""},
		{d1 + "node d2\ninst d2 VI_1 MASTER\nnode d3", "resolved"},
	} {
		s.sees(t, step.reports)
		got := ""
		for _, a := range s.alerts(time.Minute) {
			if a.Code == "vrrp.no-owner" {
				got += map[bool]string{false: "opened", true: "resolved"}[a.Over]
			}
		}
		if got != step.want {
			t.Errorf("got %q, want %q for\n%s", got, step.want, step.reports)
		}
	}
}

func TestRewordingChangesNoAlert(t *testing.T) {
	s := newSender()
	s.sees(t, `node d1 store=damaged
node d2 silent=checker ahead=9s
away d3 err=gone
quorum no
inst d1 VI_1 FAULT detail=exit_1
inst d2 VI_1 FAULT detail=exit_1
wrong d1 vrrp.deaf VI_1 text=deaf
wrong d2 vrrp.deaf VI_1 text=deaf
session d1 10.0.0.254 down flaps=1`)
	if got := s.alerts(time.Minute); len(got) < len(s.status.Problems)-2 { // two are remarks
		t.Fatalf("%d alerts for %+v", len(got), s.status.Problems)
	}
	for k := range s.status.Problems {
		p := &s.status.Problems[k]
		p.Text, p.Detail, p.Todo = rand.Text(), rand.Text(), rand.Text()
	}
	s.expect(t, time.Hour)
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
