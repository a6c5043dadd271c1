package judge

import (
	"net/netip"
	"testing"

	"quorate/config"
)

func TestActiveOnLink(t *testing.T) {
	var cfg config.Config
	cfg.Cluster.BGP = &config.BGP{ActiveActive: []config.Value[netip.Addr]{{V: netip.MustParseAddr("192.0.2.80")}}}
	for address, want := range map[string]int{"192.0.2.1/24": 1, "192.0.2.1/26": 0, "192.0.2.80/32": 0} {
		found := Networks(&cfg, map[string][]netip.Prefix{"eth0": {netip.MustParsePrefix(address)}}, "d1")
		if len(found) != want {
			t.Errorf("with %s: %v, want %d warnings", address, found, want)
		}
	}
}
