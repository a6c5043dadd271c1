package doctor

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"quorate/config"
	"quorate/node/doctor/firewall"
)

const sourceNATConf = `
virtual_server 192.0.2.80 80 {
    lb_kind NAT
    protocol TCP
    real_server 10.0.0.11 8080 {
    }
}
virtual_server 192.0.2.80 443 {
    lb_kind DR
    protocol TCP
    real_server 192.0.2.11 443 {
    }
}
`

func natTable(rules ...string) firewall.Dump {
	return firewall.Dump{Program: "iptables", Text: "*nat\n:POSTROUTING ACCEPT [0:0]\n:SUB - [0:0]\n-A " +
		strings.Join(rules, "\n-A ") + "\nCOMMIT\n"}
}

func nftPostrouting(expr string) firewall.Dump {
	return firewall.Dump{Program: "nft", Text: `{"nftables": [
{"chain": {"family": "ip", "table": "t", "name": "c", "type": "nat", "hook": "postrouting", "policy": "accept"}},
{"rule": {"family": "ip", "table": "t", "chain": "c", "handle": 2, "expr": [` + expr + `]}}]}`}
}

func TestSourceNAT(t *testing.T) {
	cfg, ds := config.Parse("c", config.Files{"c": sourceNATConf}, config.Options{})
	if ds.HasErrors() {
		t.Fatal(ds)
	}
	const toServers = `{"match": {"op": "==", "left": {"meta": {"key": "oifname"}}, "right": "eth1"}}, `
	nat, dr := "warning 192.0.2.80:80", "warning 192.0.2.80:443"
	for _, c := range []struct {
		name, conntrack string
		rules           firewall.Dump
		want            []string
	}{
		{"masquerade", "1", natTable("POSTROUTING -j MASQUERADE"), []string{nat, dr}},
		{"no connection tracking", "0", natTable("POSTROUTING -j MASQUERADE"), nil},
		{"one interface", "1", natTable("POSTROUTING -o eth1 -j SNAT --to-source 10.0.0.2"), []string{nat}},
		{"ipvs match", "1", natTable("POSTROUTING -m ipvs --vaddr 192.0.2.80 --vport 443 -j MASQUERADE"), []string{dr}},
		{"containers", "1", natTable("POSTROUTING -s 172.17.0.0/16 ! -o docker0 -j MASQUERADE"), nil},
		{"exempted", "1", natTable("POSTROUTING -j SUB", "POSTROUTING -j MASQUERADE",
			"SUB -d 10.0.0.0/24 -j ACCEPT"), []string{dr}},
		{"depends on a mark", "1", natTable("POSTROUTING -o eth1 -j SUB", "SUB -m mark ! --mark 0x4000 -j RETURN",
			"SUB -j MASQUERADE"), []string{"remark 192.0.2.80:80"}},
		{"nft masquerade", "1", nftPostrouting(toServers + `{"masquerade": null}`), []string{nat}},
		{"nft snat", "1", nftPostrouting(`{"snat": {"addr": "10.0.0.2"}}`), []string{nat, dr}},
	} {
		t.Run(c.name, func(t *testing.T) {
			report := Judge(Case{Config: cfg, Peers: []Peer{{Name: "d2", Addr: netip.MustParseAddr("192.0.2.2")}}},
				Facts{Default: "eth0", Sysctls: map[string]string{ConntrackSysctl: c.conntrack},
					Firewall: []firewall.Dump{c.rules}, Interfaces: map[string]Interface{
						"eth0": {Addrs: []netip.Prefix{netip.MustParsePrefix("192.0.2.1/24")}},
						"eth1": {Addrs: []netip.Prefix{netip.MustParsePrefix("10.0.0.2/24")}}}})
			var got []string
			for _, f := range report.Findings {
				if f.Check == "source-nat" {
					got = append(got, fmt.Sprint(f.Harm, " ", strings.Fields(f.Found)[2]))
				}
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("findings %q, want %q", got, c.want)
			}
		})
	}
}
