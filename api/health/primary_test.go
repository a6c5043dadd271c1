package health_test

import (
	"strings"
	"testing"

	"quorate/api/apitest"
	"quorate/api/health"
	"quorate/internal/rules/problem"
	"quorate/node"
)

func TestAdviceFitsThePrimaryCheck(t *testing.T) {
	tools := map[string]string{"REDIS_CHECK": "redis-cli", "HTTP_GET": "patronictl", "UDP_CHECK": "", "": ""}
	for check, want := range tools {
		for code, results := range map[problem.Code][]string{
			problem.NoPrimary:        {"bad", "bad"},
			problem.SeveralPrimaries: {"good", "good"},
			problem.NoOwner:          {"bad", "unknown"},
		} {
			list := reports(t, "node d1\nnode d2")
			for n, r := range list {
				r.Status.Trackers = []node.TrackerStatus{
					{Kind: "script", Name: "db", Primary: true, Check: check, Health: results[n]}}
				r.Status.Instances = []node.InstanceStatus{
					{Name: "DB", State: "FAULT", Standby: "db", Follows: "db", VIPs: []string{"10.0.0.100"}}}
			}
			todo := ""
			for _, p := range health.Merge("d1", list, apitest.Now).Problems {
				if p.Code == code {
					todo = p.Todo
				}
			}
			for _, tool := range []string{"redis-cli", "patronictl"} {
				if todo == "" || strings.Contains(todo, tool) != (tool == want) {
					t.Errorf("%s with check %q: advice %q, want the tool %q", code, check, todo, want)
				}
			}
		}
	}
}
