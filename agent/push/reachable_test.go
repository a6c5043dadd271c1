package push

import (
	"strings"
	"testing"

	"quorate/cluster"
	"quorate/config"
)

func TestCheckReachable(t *testing.T) {
	members := []cluster.Member{{Name: "d1", Address: "10.0.0.1:8377"},
		{Name: "d2", Address: "10.0.0.2:8377"}}
	instance := func(lines string) string {
		return "vrrp_instance V {\n interface eth0\n virtual_router_id 7\n" + lines + "}\n"
	}
	service := func(head, protocol string) string {
		return "virtual_server " + head + " {\n protocol " + protocol +
			"\n real_server 10.0.1.1 80 {\n }\n}\n"
	}
	const group = "virtual_server_group g {\n 10.0.0.1-9 8377\n}\n"
	const active = "cluster {\n bgp {\n kernel_table 9\n active_active 10.0.0.2\n }\n}\n"
	for conf, want := range map[string]int{
		active + service("10.0.0.2 80", "TCP\n lb_kind DR"): 1,

		instance(" virtual_ipaddress {\n 10.0.0.100/24\n }\n"):                                             0,
		instance(" virtual_ipaddress {\n 10.0.0.2/24\n }\n"):                                               1,
		instance(" priority 255\n virtual_ipaddress {\n 10.0.0.1\n }\n"):                                   1,
		instance(" virtual_ipaddress {\n 10.0.0.9\n }\n virtual_ipaddress_excluded {\n 10.0.0.2/32\n }\n"): 1,
		"static_ipaddress {\n 10.0.0.1/24 dev eth0\n 10.0.0.2/24 dev eth0\n}\n":                            1,
		service("10.0.0.2 80", "TCP"):                                                                      0,
		service("10.0.0.2 8377", "TCP"):                                                                    1,
		service("10.0.0.2 8377", "UDP"):                                                                    0,
		service("10.0.0.2 0", "TCP"):                                                                       1,
		group + service("group g", "TCP"):                                                                  2,
		service("10.0.0.100 8377", "TCP"):                                                                  0,
		service("fwmark 7", "TCP") + "# no host":                                                           0,
	} {
		cfg, ds := config.Parse("k", config.Files{"k": conf}, config.Options{ConfigID: "d1"})
		got := CheckReachable(cfg, members, "d1")
		if ds.HasErrors() || len(got) != want || got.Count(config.Error) != want ||
			want > 0 && !strings.Contains(got.Text(nil), "would disconnect") {
			t.Errorf("%s%v\nwant %d findings, got %v", conf, ds, want, got)
		}
	}
}
