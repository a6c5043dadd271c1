package membercmd

import (
	"net/netip"
	"strings"
	"testing"

	"quorate/api/health"
	"quorate/cluster"
)

func TestListedAsUnicastPeer(t *testing.T) {
	g := cluster.Generation{Main: "k", Files: map[string]string{"k": `vrrp_instance VI {
	interface eth1
	virtual_router_id 1
	unicast_peer {
		@^d1 10.0.0.1
		@^d2 10.9.0.2
	}
	virtual_ipaddress { 10.0.0.3 }
}`}}
	st := &health.Status{Nodes: []health.NodeLine{
		{Name: "d1", Address: "10.0.0.1:8377"},
		{Name: "d2", Address: "10.0.0.2:8377", Sources: []netip.Addr{netip.MustParseAddr("10.9.0.2")}},
		{Name: "d3", Address: "10.0.0.3:8377"}}}
	for name, want := range map[string]string{"d1": "10.0.0.1", "d2": "10.9.0.2", "d3": "", "d4": ""} {
		if got := strings.Join(listedAsUnicastPeer(g, st, name), " "); got != want {
			t.Errorf("%s is listed as %q, want %q", name, got, want)
		}
	}
}
