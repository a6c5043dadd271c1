package config

import (
	"strings"
	"testing"
)

func TestHeals(t *testing.T) {
	const (
		instances = "vrrp_instance LVS {\n interface eth0\n virtual_router_id 1\n virtual_ipaddress {\n 10.0.0.1\n }\n}\n" +
			"vrrp_instance WEB {\n interface eth0\n virtual_router_id 2\n virtual_ipaddress {\n 10.0.0.2\n }\n}\n" +
			"virtual_server 10.0.0.1 80 {\n protocol TCP\n lb_kind DR\n real_server 10.0.0.9 80 {\n }\n}\n"
		group = "vrrp_sync_group G {\n group {\n LVS\n WEB\n }\n}\n"
	)
	for _, c := range []struct{ more, lines, healed, warning string }{
		{"", "", "LVS", ""},
		{"", "heal on", "LVS WEB", ""},
		{"", "heal off", "", ""},
		{"", "heal off\n heal on WEB", "WEB", ""},
		{"", "dead_interval 0.3", "", ""}, // fast, but not known to be harmless
		{"", "path_checks off", "", ""},
		{"", "path_checks off\n heal on", "", "has no effect"},
		{"", "heal on WBE", "LVS", `there is no vrrp_instance "WBE"`},
		{group, "", "", ""},
		{group, "heal on WEB", "WEB", "sync group G is not moved automatically"},
	} {
		cfg, found := Parse("k", Files{"k": instances + c.more + "cluster {\n " + c.lines + "\n}\n"}, Options{})
		var healed, warnings []string
		for _, i := range cfg.Instances {
			if cfg.Heals(i, cfg.Timing(i)) {
				healed = append(healed, i.Name)
			}
		}
		for _, d := range found {
			if d.Keyword == "heal" {
				warnings = append(warnings, d.Message)
			}
		}
		warning := strings.Join(warnings, "\n")
		if strings.Join(healed, " ") != c.healed || !strings.Contains(warning, c.warning) || c.warning == "" && warning != "" {
			t.Errorf("%q heals %v, with the warnings %q", c.lines, healed, warnings)
		}
	}
}
