package doctor

import (
	"fmt"
	"net/netip"
	"os"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"quorate/config"
	"quorate/node/doctor/firewall"
)

// TestFilters judges a director by the recorded rules of real firewalls. "conf" is the configuration from
// there on. "judge" takes rules=(FILE,...) of firewall/testdata, listening=(ADDRESS:PORT,...), and the
// input as more rules: those of iptables-save, or with "nft" the objects of nft -j.
func TestFilters(t *testing.T) {
	datadriven.Walk(t, "testdata/filters", func(t *testing.T, path string) {
		c := Case{Self: netip.MustParseAddrPort("192.0.2.1:8377"),
			Peers: []Peer{{Name: "d2", Addr: netip.MustParseAddr("192.0.2.2")}}}
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			if d.Cmd == "conf" {
				c.Config = parse(t, d.Input)
				return ""
			}
			return describeFilters(c, filterFacts(t, d))
		})
	})
}

func parse(t *testing.T, text string) *config.Config {
	t.Helper()
	cfg, ds := config.Parse("c", config.Files{"c": text}, config.Options{})
	if ds.HasErrors() {
		t.Fatal(ds)
	}
	return cfg
}

func filterFacts(t *testing.T, d *datadriven.TestData) Facts {
	t.Helper()
	link := func(a string) Interface {
		return Interface{Up: true, Addrs: []netip.Prefix{netip.MustParsePrefix(a)}}
	}
	f := Facts{Default: "eth0", Interfaces: map[string]Interface{"eth0": link("192.0.2.1/24"),
		"eth1": link("10.0.0.1/24"), "cni-podman0": link("10.88.0.1/16"), "docker0": link("172.17.0.1/16")}}
	var files, listening []string
	d.MaybeScanArgs(t, "rules", &files)
	d.MaybeScanArgs(t, "listening", &listening)
	for _, l := range listening {
		f.Listening = append(f.Listening, netip.MustParseAddrPort(l))
	}
	texts := map[string]string{}
	for _, file := range files {
		b, err := os.ReadFile("firewall/testdata/" + file)
		if err != nil {
			t.Fatal(err)
		}
		switch {
		case strings.HasSuffix(file, ".json"):
			texts["nft"] = string(b)
		case strings.HasSuffix(file, "6.rules"):
			texts["ip6tables"] = string(b)
		default:
			texts["iptables"] = string(b)
		}
	}
	if d.HasArg("nft") {
		before := strings.TrimSuffix(texts["nft"], "]}\n")
		if before == "" {
			before = `{"nftables":[{}`
		}
		texts["nft"] = before + "," + strings.ReplaceAll(d.Input, "\n{", ",{") + "]}"
	} else {
		texts["iptables"] += d.Input
	}
	for _, program := range []string{"nft", "iptables", "ip6tables"} {
		if texts[program] != "" {
			f.Firewall = append(f.Firewall, firewall.Dump{Program: program, Text: texts[program]})
		}
	}
	return f
}

func describeFilters(c Case, f Facts) string {
	var b strings.Builder
	r := Judge(c, f)
	for _, f := range r.Findings {
		if strings.HasSuffix(f.Check, "-filter") {
			fmt.Fprintf(&b, "%s %s: %s\n", f.Harm, f.Check, f.Found)
			if f.Fix != "" {
				fmt.Fprintf(&b, "    $ %s\n", f.Fix)
			} else {
				fmt.Fprintf(&b, "    -> %s\n", f.Note)
			}
		}
	}
	for _, line := range r.Unseen {
		if strings.Contains(line, "firewall") {
			fmt.Fprintf(&b, "not checked: %s\n", line)
		}
	}
	findings, redirected := ClientPath(c, f)
	var blocked []netip.AddrPort
	for _, f := range findings {
		blocked = append(blocked, f.Service)
	}
	fmt.Fprintf(&b, "client path: blocked %v, redirected %v\n", blocked, redirected)
	return b.String()
}

func TestRealServerBehindRedirect(t *testing.T) {
	const rules = "*nat\n:PREROUTING ACCEPT\n-A PREROUTING -p tcp --dport 80 -j REDIRECT --to-ports 8080\n"
	r := Judge(Case{Serves: []Served{{VIP: netip.MustParseAddr("192.0.2.80"), Port: 80}}},
		Facts{Firewall: []firewall.Dump{{Program: "iptables", Text: rules}},
			Listening: []netip.AddrPort{netip.MustParseAddrPort("0.0.0.0:8080")}})
	for _, f := range r.Findings {
		if strings.Contains(f.Found, "listen") {
			t.Errorf("got %q", f.Found)
		}
	}
}
