package judge

import (
	"fmt"
	"net/netip"
	"testing"

	"quorate/config"
)

func TestSelfServing(t *testing.T) {
	const conf = "vrrp_instance V {\ninterface eth0\nvirtual_router_id 1\nvirtual_ipaddress {\n192.0.2.100\n}\n}\n" +
		"virtual_server 192.0.2.100 80 {\nprotocol TCP\n%s\nreal_server 192.0.2.11 80 {\n}\n}\n"
	for _, c := range []struct {
		lines, own string
		want       int
	}{
		{"lb_kind DR", "192.0.2.11/24", 1},
		{"lb_kind TUN", "192.0.2.11/24", 1},
		{"lb_kind DR\nowner_only", "192.0.2.11/24", 0},
		{"lb_kind NAT", "192.0.2.11/24", 0},
		{"lb_kind DR", "192.0.2.12/24", 0},
	} {
		cfg, _ := config.Parse("k", config.Files{"k": fmt.Sprintf(conf, c.lines)}, config.Options{})
		found := Networks(cfg, map[string][]netip.Prefix{"eth0": {netip.MustParsePrefix(c.own)}}, "d1")
		if len(found) != c.want {
			t.Errorf("%q on %s: %v, want %d warnings", c.lines, c.own, found, c.want)
		}
	}
}
