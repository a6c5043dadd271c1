package doctor

import (
	"net/netip"
	"strings"
	"testing"

	"quorate/config"
)

func TestUnprobedVIP(t *testing.T) {
	const instance = "vrrp_instance WEB {\n interface eth0\n virtual_router_id 2\n virtual_ipaddress {\n 10.0.0.2\n }\n}\n"
	self := netip.MustParseAddrPort("10.0.0.9:8377")
	for _, c := range []struct{ more, listening, want string }{
		{"", "0.0.0.0:22 0.0.0.0:8377 [::]:443 127.0.0.1:25", "vip_probe 10.0.0.2 443"},
		{"", "0.0.0.0:22 0.0.0.0:8377", ""},
		{"cluster {\n vip_probe 10.0.0.2 80\n}\n", "0.0.0.0:443", ""},
		{"cluster {\n path_checks off\n}\n", "0.0.0.0:443", ""},
	} {
		cfg, _ := config.Parse("k", config.Files{"k": instance + c.more}, config.Options{})
		p := patient{Case: Case{Config: cfg, Self: self}}
		for a := range strings.FieldsSeq(c.listening) {
			p.Listening = append(p.Listening, netip.MustParseAddrPort(a))
		}
		if got := strings.Join(p.unprobed(), "\n"); !strings.HasSuffix(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%q with %s: got %q", c.more, c.listening, got)
		}
	}
}
