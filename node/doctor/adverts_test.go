package doctor

import (
	"net/netip"
	"slices"
	"testing"

	"quorate/config"
	"quorate/node/doctor/firewall"
)

func TestAdvertsDroppedBySource(t *testing.T) {
	const conf = "vrrp_instance A {\ninterface eth0\nvirtual_router_id 1\nvirtual_ipaddress {\n192.0.2.80\n}\n}\n"
	cfg, ds := config.Parse("c", config.Files{"c": conf}, config.Options{})
	if ds.HasErrors() {
		t.Fatal(ds)
	}
	for _, c := range []struct {
		name, peer, dropped string
		want                bool
	}{
		{"another director", "192.0.2.2", "192.0.2.2", true},
		{"an unrelated host", "192.0.2.2", "192.0.2.9", false},
		{"a cluster address on another network", "10.0.0.2", "10.0.0.2", false},
	} {
		rules := firewall.Dump{Program: "iptables",
			Text: "*filter\n:INPUT ACCEPT [0:0]\n-A INPUT -s " + c.dropped + "/32 -j DROP\nCOMMIT\n"}
		report := Judge(Case{Config: cfg, Peers: []Peer{{Name: "d2", Addr: netip.MustParseAddr(c.peer)}}},
			Facts{Default: "eth0", Firewall: []firewall.Dump{rules}, Interfaces: map[string]Interface{
				"eth0": {Addrs: []netip.Prefix{netip.MustParsePrefix("192.0.2.1/24")}}}})
		got := slices.ContainsFunc(report.Findings, func(f Finding) bool { return f.Check == "vrrp-filter" })
		if got != c.want {
			t.Errorf("dropping %s: reported %t, want %t", c.name, got, c.want)
		}
	}
}
