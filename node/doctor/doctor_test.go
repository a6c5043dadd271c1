package doctor

import (
	"encoding/json"
	"flag"
	"fmt"
	"net/netip"
	"os"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"quorate/config"
	"quorate/node/announce"
)

// TestGolden judges hosts by what was seen there, for what cannot be broken in a test on a real one
// (cmd/clusterctl has those). "conf" is the configuration from there on, "alone" has none; "seen"
// changes a good director, "seen outside" one that belongs to no cluster.
func TestGolden(t *testing.T) {
	datadriven.Walk(t, "testdata/golden", func(t *testing.T, path string) {
		var conf *config.Config
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			if d.Cmd == "conf" {
				cfg, ds := config.Parse("c", config.Files{"c": d.Input}, config.Options{})
				if ds.HasErrors() {
					d.Fatalf(t, "%v", ds)
				}
				conf = cfg
				return ""
			}
			c := Case{Config: conf, Self: netip.MustParseAddrPort("192.0.2.1:8377"),
				Peers: []Peer{{Name: "d2", Addr: netip.MustParseAddr("192.0.2.2")}}}
			if d.HasArg("outside") {
				c.Self, c.Peers = netip.AddrPort{}, nil
			}
			if d.HasArg("unpushed") {
				c.Config = &config.Config{}
			}
			yes := true
			f := Facts{Default: "eth0", Synced: &yes, Interfaces: map[string]Interface{
				"eth0": {Up: true, MTU: 1500, Addrs: []netip.Prefix{netip.MustParsePrefix("192.0.2.1/24")}}}}
			seen := struct {
				*Facts
				Sessions []announce.Session
			}{Facts: &f}
			if err := json.Unmarshal([]byte("{"+d.Input+"}"), &seen); err != nil {
				d.Fatalf(t, "%v", err)
			}
			var b strings.Builder
			r := Judge(c, f)
			r.AddSessions(seen.Sessions)
			for _, f := range r.Findings {
				fmt.Fprintf(&b, "%s %s: %s\n    %s\n", f.Harm, f.Check, f.Found, f.Why)
				if f.Fix != "" {
					fmt.Fprintf(&b, "    $ %s\n", f.Fix)
				}
				if f.Note != "" {
					fmt.Fprintf(&b, "    -> %s\n", f.Note)
				}
			}
			if d.HasArg("unseen") {
				for _, line := range r.Unseen {
					fmt.Fprintf(&b, "not checked: %s\n", line)
				}
			}
			return b.String()
		})
	})
}

// TestDocument: docs/reference/doctor.md has every check, from the list by which hosts are judged.
func TestDocument(t *testing.T) {
	const file, from, to = "../../docs/reference/doctor.md", "<!-- checks -->\n", "<!-- end -->\n"
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	head, rest, ok := strings.Cut(string(b), from)
	_, tail, ok2 := strings.Cut(rest, to)
	if !ok || !ok2 {
		t.Fatalf("%s has no place for the checks", file)
	}
	var w strings.Builder
	for _, part := range []struct {
		on   string
		list []Check
	}{{"On a director", Checks()}, {"On a real server", OnRealServers()}} {
		fmt.Fprintf(&w, "\n**%s**\n\n| check | what it examines | effect of a problem |\n|---|---|---|\n", part.on)
		for _, c := range part.list {
			fmt.Fprintf(&w, "| `%s` | %s | %s |\n", c.Name, strings.ReplaceAll(c.Looks, "*", "\\*"), c.Why)
		}
	}
	want := head + from + w.String() + "\n" + to + tail
	if flag.Lookup("rewrite").Value.String() == "true" {
		if err := os.WriteFile(file, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if want != string(b) {
		t.Errorf("%s has other checks than the code: go test ./node/doctor -run TestDocument -rewrite", file)
	}
}
