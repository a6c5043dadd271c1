package reloadcmd

import (
	"strings"
	"testing"

	"quorate/cluster"
	"quorate/config"
	"quorate/internal/program/hostconf"
)

// An edit can follow one that another director has just completed, before clusterd has noted that.
func TestEditFollowsCompletedEdit(t *testing.T) {
	file := func(vrid string) string {
		return "vrrp_instance A {\n    interface eth0\n    virtual_router_id " + vrid + "\n    priority 100\n" +
			"    virtual_ipaddress {\n        192.0.2.1\n    }\n}\n"
	}
	now := Cluster{Directors: []string{"d1", "d2"},
		Active: cluster.Generation{Main: hostconf.Main, Files: config.Files{hostconf.Main: file("2")}}}
	m := &member{name: "d1", record: &hostconf.Record{Applied: file("1"), Staged: file("2")}}
	for _, vrid := range []string{"3", "4"} {
		m.file.Text = file(vrid)
		p, err := m.plan(now)
		if err != nil {
			t.Fatalf("VRID %s: %v", vrid, err)
		}
		if m.settle(true); !strings.Contains(m.record.Applied, "router_id 2") {
			t.Fatalf("VRID %s: the plan is %+v, and the record %+v", vrid, p, m.record)
		}
	}
}
