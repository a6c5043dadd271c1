package connsync

import (
	"strings"
	"testing"

	"quorate/api"
	"quorate/cluster/flows"
)

func TestUnsynced(t *testing.T) {
	var u unsynced
	var last api.Flows
	expect := func(now api.Flows, want string, remark bool) {
		t.Helper()
		now.Joined = true
		c := u.check(last, now)
		if last = now; !strings.Contains(c.Text, want) || (c.Text == "") != (want == "") || c.Remark != remark {
			t.Errorf("got %q, remark %v; want %q, %v", c.Text, c.Remark, want, remark)
		}
	}
	scan := func(s flows.ScanState) api.Flows { return api.Flows{Scan: &s} }
	expect(scan(flows.ScanState{Read: 100, Missing: 100}), "", false)
	expect(scan(flows.ScanState{Read: 900, Missing: 900}), "at least 900 ", false)
	expect(scan(flows.ScanState{Read: 1800, Missing: 1800}), "at least 900 ", false)
	expect(scan(flows.ScanState{Read: 90_000, Missing: 20}), "reading the IPVS table", true)
	expect(scan(flows.ScanState{Repair: true}), "overloaded", false)
	expect(api.Flows{}, "", false)
	expect(api.Flows{Paused: "etcd is full", AtRisk: 40}, "at least 40 connections: etcd is full", false)
	expect(api.Flows{}, "", false)
	for range fullChecks {
		expect(api.Flows{Displaced: 70}, "at least 70 established", false)
	}
	expect(api.Flows{Displaced: 70}, "", false)
}
