package agent

import (
	"testing"

	"quorate/agent/rules"
	"quorate/api"
	"quorate/internal/harness/poll"
)

// A member that is down may run a release without BGP, so the first push with a bgp block waits for it.
func TestBGPNeedsEveryMember(t *testing.T) {
	st, ms := testCluster(t, 3)
	push := func(id, vip string, dryRun bool) error {
		r := request(id, vip)
		r.DryRun = dryRun
		r.Files["k.conf"] += "cluster {\nbgp {\nkernel_table 100\nactive_active 198.51.100.1\n}\n}\n" +
			"virtual_server 198.51.100.1 80 {\nlb_kind DR\n}\n"
		_, _, err := ms[0].push(t, r)
		return err
	}
	raised := func() bool { return rules.Understood(&memReplica{s: st}, rules.BGP, "") == nil }
	ms[2].stop()
	wantCode(t, push("down", "192.0.2.1", false), api.CodeConflict,
		"the bgp block, but these members are down or too old: d3")
	d3 := startMember(t, st, ms[2].dir, nil)
	poll.Eventually(t, "d3 is back", func() error { return push("dry", "192.0.2.1", true) })
	if raised() {
		t.Error("a refused push or a dry run raised the schema version")
	}
	if err := push("up", "192.0.2.1", false); err != nil || !raised() {
		t.Fatalf("raised: %t, %v", raised(), err)
	}
	d3.stop()
	if err := push("later", "192.0.2.2", false); err != nil {
		t.Errorf("a later push with d3 down: %v", err)
	}
}

// Release 25d85773 could not run a file that has the keyword flows in a virtual_server.
func TestServiceFlowsNeedEveryMember(t *testing.T) {
	st, ms := testCluster(t, 3)
	push := func(id string) error {
		r := request(id, "192.0.2.1")
		r.Files["k.conf"] += "virtual_server 192.0.2.1 53 {\nprotocol UDP\nflows off\n}\n"
		_, _, err := ms[0].push(t, r)
		return err
	}
	ms[2].stop()
	wantCode(t, push("down"), api.CodeConflict, `"flows" in a virtual_server, but these members are down or too old: d3`)
	startMember(t, st, ms[2].dir, nil)
	poll.Eventually(t, "d3 is back", func() error { return push("up") })
	if err := rules.Understood(&memReplica{s: st}, rules.NewFeatures, "it"); err != nil {
		t.Error(err)
	}
}
