package membercmd

import (
	"net/netip"
	"strings"
	"testing"

	"quorate/api/health"
)

// A router counts as no member only once every director has reported its addresses.
func TestAdoptionAwaitsAddresses(t *testing.T) {
	router := netip.MustParseAddr("2001:db8::1")
	a := &adoption{name: "d2", routers: []netip.Addr{netip.MustParseAddr("198.51.100.1"), router}}
	st := &health.Status{Quorum: true, Generation: 1, Nodes: []health.NodeLine{
		{Name: "d1", Address: "198.51.100.1:8377", State: "unreachable"}, {Name: "d2", State: "ready"},
		{Name: "w", State: "unreachable", Witness: true}}}
	if why := a.notReady(st); !strings.Contains(why, "2001:db8::1 is the member d1") {
		t.Errorf("without d1's addresses: %q", why)
	}
	for _, source := range []netip.Addr{router, router.Next()} {
		st.Nodes[0].Sources = []netip.Addr{source}
		if why, peers := a.notReady(st), nonMembers(st, a.routers); why != "" || (len(peers) == 0) != (source == router) {
			t.Errorf("d1 has %s: %q, and the peers are %v", source, why, peers)
		}
	}
}
