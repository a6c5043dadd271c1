package doctor

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"quorate/node/doctor/firewall"
)

func TestDataPathUnanswered(t *testing.T) {
	for _, c := range []struct {
		name          string
		first, second Stuck
		want          int
	}{
		{"a server without the VIP", Stuck{Waiting: 9, Open: 2}, Stuck{Open: 12}, 1},
		{"a port scan", Stuck{Waiting: 9}, Stuck{Waiting: 9}, 0},
		{"a SYN flood", Stuck{Waiting: 900, Open: 5}, Stuck{Waiting: 200, Open: 5}, 0},
		{"a single client", Stuck{Waiting: 1}, Stuck{Open: 12}, 0},
	} {
		if got := DataPath(Case{}, Facts{Stuck: []Stuck{c.first, c.second}}); len(got) != c.want {
			t.Errorf("%s: got %v, want %d findings", c.name, got, c.want)
		}
	}
}

func TestDataPathFullConntrack(t *testing.T) {
	c := Case{Config: parse(t, natService)}
	texts := func(entries int) (list []string) {
		for _, f := range DataPath(c, Facts{Sysctls: map[string]string{"net/ipv4/ip_forward": "0"},
			Tables: Tables{Conntrack: entries, ConntrackMax: 1000}}) {
			list = append(list, f.Check+": "+f.Found+f.Fix)
		}
		return list
	}
	if got := texts(950); len(got) != 1 {
		t.Errorf("at 95 %%: got %q", got)
	}
	got := texts(985)
	if len(got) != 2 || !strings.HasPrefix(got[0], "tables") || !slices.Equal(got, texts(1000)) {
		t.Errorf("got %q, and then %q", got, texts(1000))
	}
}

const natService = `virtual_server 192.0.2.80 80 {
    protocol TCP
    lb_kind NAT
    real_server 10.0.0.5 80 {
    }
}`

// TestHostFaultExcusesRealServers: connections that this host drops say nothing about a real server.
func TestHostFaultExcusesRealServers(t *testing.T) {
	c := Case{Config: parse(t, natService)}
	server := netip.MustParseAddrPort("10.0.0.5:80")
	for name, f := range map[string]Facts{
		"forwarding": {Sysctls: map[string]string{"net/ipv4/ip_forward": "0"}},
		"filter":     {Firewall: []firewall.Dump{{Program: "iptables", Text: "*filter\n:FORWARD DROP\n"}}},
		"conntrack":  {Tables: Tables{Conntrack: 1000, ConntrackMax: 1000}},
		"none":       {},
	} {
		blamed := map[string]bool{"192.0.2.80:80": name == "none", "192.0.2.80:81": name != "conntrack"}
		for service, want := range blamed {
			v := netip.MustParseAddrPort(service)
			f.Stuck = []Stuck{{Virtual: v, Server: server, Waiting: 9}, {Virtual: v, Open: 12}}
			for _, found := range [][]Finding{Judge(c, f).Findings, DataPath(c, f)} {
				got := slices.ContainsFunc(found, func(f Finding) bool { return f.Check == "unanswered" })
				if got != want {
					t.Errorf("fault %s, service %s: got %v", name, service, found)
				}
			}
		}
	}
}
