package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestDrainConnections(t *testing.T) {
	instance := func(name string, id int, more string) string {
		return fmt.Sprintf("vrrp_instance %s {\n interface eth0\n virtual_router_id %d\n"+
			" virtual_ipaddress {\n 10.0.0.%[2]d\n }\n%s}\n", name, id, more)
	}
	const (
		leader  = "vrrp_script leader {\n TCP_CHECK {\n connect_port 5432\n }\n primary\n}\n"
		group   = "vrrp_sync_group G {\n group {\n DB\n WEB\n }\n}\n"
		anycast = "bgp {\n kernel_table 100\n active_active 10.9.9.9\n}\n"
		service = "virtual_server 10.9.9.9 80 {\n lb_kind DR\n real_server 10.0.0.9 80 {\n }\n}\n"
	)
	web := instance("WEB", 1, "")
	two := web + instance("API", 2, "")
	db := leader + web + instance("DB", 2, " track_script {\n leader\n }\n")
	weighted := leader + instance("DB", 2, " track_script {\n leader weight 10\n }\n")
	routed := instance("WEB", 1, " virtual_routes {\n 10.1.0.0/16 via 10.0.0.254\n }\n")
	for _, c := range []struct{ file, lines, want string }{
		{two, "", "WEB=0s API=0s"},
		{two, "drain_connections 300", "WEB=5m0s API=5m0s"},
		{two, "drain_connections 86400 API", "WEB=0s API=24h0m0s"},
		{two, "drain_connections 0 API\ndrain_connections 010", "WEB=10s API=0s"},
		{web, "drain_connections 9 WBE", `warning: there is no vrrp_instance "WBE"`},
		{web, "drain_connections", "error: needs a number of seconds"},
		{web, "drain_connections 5m", "error: write 300, without a unit"},
		{web, "drain_connections on", `error: from 0 to 86400, not "on"`},
		{web, "drain_connections off", "error: use 0 to turn it off"},
		{web, "drain_connections -1", `error: not "-1"`},
		{web, "drain_connections 1.5", `error: not "1.5"`},
		{web, "drain_connections 86401", `error: not "86401"`},
		{web, "drain_connections WEB 300", "error: write whole seconds"},

		// Each refusal is followed by its remedy.
		{db, "drain_connections 9", `error: add the line "drain_connections 0 DB"`},
		{db, "drain_connections 9\ndrain_connections 0 DB", "WEB=9s DB=0s"},
		{db, "drain_connections 9 WEB DB", "error: move DB to a line of its own"},
		{db, "drain_connections 9 WEB\ndrain_connections 0 DB", "WEB=9s DB=0s"},
		{db, "drain_connections 9 DB", "error: set the time in this line to 0"},
		{db, "drain_connections 0 DB", "WEB=0s DB=0s"},
		{db + group, "drain_connections 9 WEB", "error: vrrp_instance WEB, which follows a primary"},
		{weighted, "drain_connections 9", "DB=9s"},
		{web, "drain_connections 9\nrelease_clients off", `error: add the line "release_clients on WEB"`},
		{web, "drain_connections 9\nrelease_clients off\nrelease_clients on WEB", "WEB=9s"},
		{web, "drain_connections 9\nrelease_clients off WEB", "error: change that line"},
		{two, "drain_connections 9 WEB\nrelease_clients off API", "WEB=9s API=0s"},
		{service, anycast + "drain_connections 9", "error: active-active VIP 10.9.9.9"},
		{web + service, anycast + "drain_connections 9 10.9.9.9", "error: active-active VIP 10.9.9.9"},
		{web + service, anycast + "drain_connections 9", "WEB=9s"},
		{routed, "drain_connections 9", "warning: the virtual_routes of vrrp_instance WEB leave"},
		{routed, "drain_connections 0", "WEB=0s"},
	} {
		cfg, found := Parse("k", Files{"k": c.file + "cluster {\n" + c.lines + "\n}\n"}, Options{})
		severity, text, refused := strings.Cut(c.want, ": ")
		var told, times []string
		matches := false
		for _, d := range found {
			if d.Keyword != drainKeyword {
				continue
			}
			line := d.Message + "; " + d.Hint
			told = append(told, line)
			matches = matches || d.Severity.String() == severity && d.Pos.Line > 0 && strings.Contains(line, text)
		}
		if refused {
			if !matches {
				t.Errorf("%q: got %q, want %s", c.lines, told, c.want)
			}
			continue
		}
		for _, i := range cfg.Instances {
			times = append(times, fmt.Sprintf("%s=%v", i.Name, cfg.Cluster.DrainTime(i.Name)))
		}
		if got := strings.Join(times, " "); got != c.want || len(told) > 0 {
			t.Errorf("%q: got %s and %q, want %s", c.lines, got, told, c.want)
		}
	}
}
