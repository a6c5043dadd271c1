package config_test

import (
	"strings"
	"testing"

	"quorate/config"
)

func parseTracked(script string) config.Diagnostics {
	text := "vrrp_script a {;" + script + ";};vrrp_instance V {;interface eth0;virtual_router_id 51;priority 100;" +
		"virtual_ipaddress {;10.0.0.100;};track_script {;a;};};"
	_, found := config.Parse("f", config.Files{"f": strings.ReplaceAll(text, ";", "\n")}, config.Options{})
	return found
}

// A stored file keeps running, and only a new one is refused.
func TestPrimaryNeedsRole(t *testing.T) {
	for check, refused := range map[string]bool{
		"TCP_CHECK {;connect_port 5432;}":    true,
		"PING_CHECK {;connect_ip 10.0.0.1;}": true,
		"SMTP_CHECK {;}":                     true,
		"DNS_CHECK {;name a;}":               true,

		"UDP_CHECK {;connect_port 9;require_reply;}":    true,
		"UDP_CHECK {;connect_port 9;require_reply 01;}": false,

		"HTTP_GET {;url {;path /;};}": false,
		"REDIS_CHECK {;}":             false,
		"script /bin/true":            false,
	} {
		found := parseTracked("primary;" + check)
		if found.HasErrors() {
			t.Errorf("%s cannot be run: %s", check, found.Errors())
		}
		found.RejectNew()
		if got := found.Errors(); found.HasErrors() != refused || refused && !strings.HasPrefix(got, "f:2:") {
			t.Errorf("%s as a new file: %q", check, got)
		}
	}
}

func TestKeepIfSilentFindings(t *testing.T) {
	for script, want := range map[string]config.Severity{"script /bin/true": config.Error,
		"REDIS_CHECK {;}": config.Error, "HTTP_GET {;url {;path /;};}": config.Warning} {
		if found := parseTracked("keep_if_silent;" + script); found.Count(want) != 1 {
			t.Errorf("%s: %v, want one %v", script, found, want)
		}
	}
}
