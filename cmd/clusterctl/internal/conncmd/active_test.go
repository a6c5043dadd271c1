package conncmd

import (
	"net/netip"
	"testing"

	"quorate/api"
	"quorate/ipvs"
)

// The director that lists the connections of an active-active VIP may itself lack one.
func TestVerifyActiveActive(t *testing.T) {
	c := api.Conn{Conn: ipvs.Conn{Virtual: netip.MustParseAddrPort("198.51.100.10:80")}}
	k := kernels{all: map[string][]api.Conn{"d1": nil, "d2": {c}, "d3": {c}}}
	k.uniteActive([]netip.Addr{c.Virtual.Addr()})
	if got := k.compare(k.mismatches()); got.complete() || got.Servers[0].Conns != 1 || got.Servers[0].Missing["d1"] != 1 {
		t.Errorf("want one connection that d1 lacks, got %+v", got)
	}
}
