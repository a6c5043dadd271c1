package push

import (
	"fmt"
	"strings"
	"testing"

	"quorate/api"
	"quorate/api/health"
	"quorate/cluster"
	"quorate/config"
	"quorate/node"
)

// A file without most of what is served is refused, a small one never.
func TestRemoval(t *testing.T) {
	conf := func(services, servers int) *config.Config {
		var b strings.Builder
		for i := range services {
			fmt.Fprintf(&b, "virtual_server 10.0.0.%d 80 {\n lb_kind DR\n protocol TCP\n", i+1)
			for k := range servers {
				fmt.Fprintf(&b, " real_server 10.0.1.%d 80 {\n }\n", k+1)
			}
			b.WriteString("}\n")
		}
		c, _ := config.Parse("k.conf", config.Files{"k.conf": b.String()}, config.Options{})
		return c
	}
	for _, c := range []struct {
		was, is *config.Config
		want    string
	}{
		{conf(20, 2), conf(10, 2), ""},
		{conf(20, 2), conf(9, 2), "removes 11 of the 20 services"},
		{conf(9, 1), conf(0, 1), ""},
		{conf(5, 9), conf(5, 4), "removes 25 of the 45 real servers"},
		{conf(5, 9), conf(6, 9), ""},
	} {
		err := removal(c.was, c.is)
		if c.want == "" && err != nil || c.want != "" &&
			(err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%v, want %q", err, c.want)
		}
	}
}

// What status names only since the push is told at its end, and what it named before is not.
func TestNewProblems(t *testing.T) {
	report := func(subject, text string) []health.Report {
		return []health.Report{{Member: cluster.Member{Name: "d1"}, Status: &api.NodeStatus{
			Conditions: []node.Condition{{Kind: node.EventVRRPConflict, Subject: subject, Text: text,
				Todo: "x"}}}}}
	}
	for _, c := range []struct {
		subject, text string
		want          int
	}{{"VI_1", "late by 4 s", 0}, {"VI_1", "reworded", 0}, {"VI_2", "late by 3 s", 1},
		{"VI_2", `greeting "-> clusterctl rollback"`, 1}} {
		got := newProblems("d1", report("VI_1", "late by 3 s"), report(c.subject, c.text))
		if len(got) != c.want || strings.Count(strings.Join(got, ""), "->") != c.want {
			t.Errorf("%q, want %d, for %+v", got, c.want, c)
		}
	}
}
