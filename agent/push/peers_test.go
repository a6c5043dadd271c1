package push

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"quorate/config"
)

func TestCheckPeers(t *testing.T) {
	addr := func(s string) netip.Addr { return netip.MustParseAddr(s) }
	hosts := map[string]map[string][]netip.Addr{}
	var names []string
	for i := 1; i <= 4; i++ {
		name := fmt.Sprint("d", i)
		names = append(names, name)
		hosts[name] = map[string][]netip.Addr{"eth0": {addr(fmt.Sprint("192.0.2.", i)),
			addr(fmt.Sprint("192.0.3.", i))}}
	}
	// whose adverts go to the peers; di lives at 192.0.2.i
	conf := func(peers []int) string {
		lines := ""
		for _, i := range peers {
			lines += fmt.Sprintf("        @^d%d 192.0.2.%d\n", i, i)
		}
		return "vrrp_instance VI_1 {\n interface eth0\n virtual_router_id 51\n unicast_peer {\n" + lines +
			" }\n virtual_ipaddress {\n  192.0.2.100/24\n }\n}\n"
	}
	for _, c := range []struct {
		what, from, to string // in the text of the file
		peers          []int
		severity       config.Severity
		want, hint     string
	}{
		{what: "complete", peers: []int{1, 2, 3, 4}},
		{what: "a newcomer is missing everywhere", peers: []int{1, 2, 3}, severity: config.Error,
			want: "d4 (192.0.2.4) is missing from unicast_peer on d1, d2, d3; d4 would miss adverts",
			hint: "add to unicast_peer: @^d4 192.0.2.4"},
		{what: "missing on one", peers: []int{1, 2, 3, 4}, from: "@^d4 192.0.2.4",
			to: "@d1 192.0.2.4\n        @d3 192.0.2.4", severity: config.Error,
			want: "d4 (192.0.2.4) is missing from unicast_peer on d2;",
			hint: "add to unicast_peer: @d2 192.0.2.4"},
		{what: "by another address of its own", peers: []int{1, 2, 3, 4}, from: "@^d4 192.0.2.4", to: "@^d4 192.0.3.4"},
		{what: "perhaps translated", peers: []int{1, 2, 3, 4}, from: "@^d4 192.0.2.4", to: "@^d4 198.51.100.4", severity: config.Error,
			want: "d4 (192.0.2.4) is missing from unicast_peer on d1, d2, d3",
			hint: "add to unicast_peer: @^d4 192.0.2.4; if d4 is behind NAT, list both its own and its " +
				"translated address"},
		{what: "translated, and named by its own address too", peers: []int{1, 2, 3, 4}, from: "@^d4 192.0.2.4",
			to: "@^d4 192.0.2.4\n        @^d4 198.51.100.4"},
	} {
		files := config.Files{"k.conf": strings.Replace(conf(c.peers), c.from, c.to, 1)}
		configs, ds := config.Render("k.conf", files, names)
		if ds.HasErrors() {
			t.Fatalf("%s: %v", c.what, ds)
		}
		found, missing := checkPeers(configs, hosts, nil)
		switch {
		case c.want == "" && len(found) == 0 && len(missing) == 0:
		case c.want != "" && len(found) == 1 && found[0].Severity == c.severity &&
			strings.Contains(found[0].Message,
				c.want) &&
			strings.Contains(found[0].Hint, c.hint) && found[0].Line > 0 && missing["d4"]:
		default:
			t.Errorf("%s: %+v %v", c.what, found, missing)
		}
	}
}
