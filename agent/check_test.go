package agent

import (
	"errors"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"quorate/agent/internal/workers"
	"quorate/api"
	"quorate/cluster"
	"quorate/config"
	"quorate/node"
	"quorate/node/host/judge"
	"quorate/node/host/supervisor"
)

// What a push asks every director: its interfaces, their networks, the programs it would run.
func TestCheckAsksTheHost(t *testing.T) {
	s := offlineServer(t, nil)
	s.configs.Interfaces = func(string) (map[string][]netip.Prefix, error) {
		return map[string][]netip.Prefix{"eth0": {netip.MustParsePrefix("10.0.0.11/24")}}, nil
	}
	const good = "vrrp_instance VI_1 {\n interface eth0\n virtual_router_id 51\n priority 100\n virtual_ipaddress {\n  10.0.0.100\n }\n}\n"
	s.workers.Observe(workers.VRRP, supervisor.Message{Kind: supervisor.KindStatus, Part: 1, Last: true,
		Instances: []node.InstanceStatus{{Name: "HURT", State: "FAULT", Reason: "no-address"}}})
	for _, c := range []struct {
		what, file, code string
		line             int
		severity         config.Severity
	}{
		{"nothing is wrong", good, "", 0, 0},
		{"no such interface", strings.Replace(good, "eth0", "eth9", 1), "no-such-interface", 2, config.Error},
		{"an address to send from that is not there",
			strings.Replace(good, " priority", " mcast_src_ip 10.0.0.12\n priority", 1), "no-source-address", 4,
			config.Error},
		{"it is missed already",
			strings.Replace(strings.Replace(good, " priority", " mcast_src_ip 10.0.0.12\n priority", 1), "VI_1", "HURT",
				1), "no-source-address", 4, config.Warning},
		{"an address of another network", strings.Replace(good, "10.0.0.100", "10.0.9.100", 1), "address-off-subnet", 6, config.Info},
		{"no such script", strings.Replace(good, " priority", " notify /nowhere/n.sh\n priority", 1), "script-missing", 4, config.Warning},
	} {
		r := s.configs.Check(api.CheckRequest{Main: "k.conf", Files: map[string]string{"k.conf": c.file}})
		found := slices.ContainsFunc(r.Diagnostics, func(d config.Diagnostic) bool {
			return d.Code == c.code && int(d.Line) == c.line && d.Severity == c.severity &&
				slices.Equal(d.Nodes, []string{"d1"})
		})
		if c.code == "" && len(r.Diagnostics) > 0 || c.code != "" && !found {
			t.Errorf("%s: want %q on line %d, got\n%s", c.what, c.code, c.line,
				config.Diagnostics(r.Diagnostics).Text(nil))
		}
	}
}

// An address that health checks ask from and that this host lacks refuses a push, unless the active
// configuration has it already: that is no reason to refuse all other changes.
func TestCheckSourceIsMissing(t *testing.T) {
	s := offlineServer(t, nil)
	files := map[string]string{"k.conf": "virtual_server 10.0.0.100 80 {\n lb_algo rr\n lb_kind DR\n protocol TCP\n" +
		" real_server 10.0.0.2 80 {\n  TCP_CHECK {\n   bindto 10.0.0.12\n  }\n }\n}\n"}
	severity := func() config.Severity {
		for _, d := range s.configs.Check(api.CheckRequest{Main: "k.conf", Files: files}).Diagnostics {
			if d.Code == judge.CodeNoCheckSource && d.Line == 7 {
				return d.Severity
			}
		}
		return 0
	}
	if got := severity(); got != config.Error {
		t.Errorf("new: severity %v", got)
	}
	g := cluster.Generation{Number: 1, ID: "a", Author: "alice", Main: "k.conf", Files: files}
	g.Hash = g.ComputeHash()
	if err := errors.Join(s.self.Gens.Save(g), s.self.Gens.SetActive(1)); err != nil {
		t.Fatal(err)
	}
	if got := severity(); got != config.Warning {
		t.Errorf("it runs already: severity %v", got)
	}
}
