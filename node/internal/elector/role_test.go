package elector

import (
	"strings"
	"testing"

	"quorate/config"
	"quorate/node/internal/event"
)

func TestRoleOfAScript(t *testing.T) {
	for check, want := range map[string]string{
		`script "/usr/bin/curl -fsm 1 -o /dev/null http://127.0.0.1:8008/primary"`:   "primary",
		`script "/usr/bin/curl -X OPTIONS --fail https://db1:8008/leader"`:           "primary",
		`script "/bin/timeout 2 wget -q --spider http://localhost:8008/master"`:      "primary",
		`script "/bin/sh -c 'curl -sf http://[::1]:8008/replica?lag=1MB || exit 1'"`: "replica",
		"HTTP_GET {\nurl {\npath /health\n}\nurl {\npath /primary\n}\n}":             "primary",

		`script "/usr/bin/curl -s http://127.0.0.1:8008/primary"`:          "",
		`script "/usr/bin/curl -f http://127.0.0.1:8008/read-only"`:        "",
		`script "/usr/bin/curl -f http://127.0.0.1:8500/v1/status/leader"`: "",
		`script "/usr/bin/curl -f http://primary/"`:                        "",
		`script "/bin/sh -c '! curl -f http://127.0.0.1:8008/primary'"`:    "",
		`script "/bin/sh -c 'curl -f http://127.0.0.1:8008/primary || :'"`: "",
		`script "/etc/keepalived/primary"`:                                 "",
		"HTTP_GET {\nurl {\npath /primary\nstatus_code 200 503\n}\n}":      "",
		"TCP_CHECK {\nconnect_port 8008\n}":                                "",
	} {
		text := strings.Replace(routeScriptConf, "DNS_CHECK {\nname a\n}", check, 1)
		c, found := config.Parse("f", config.Files{"f": text}, config.Options{})
		if found.HasErrors() {
			t.Fatal(found)
		}
		e := NewElector()
		e.Step(0, event.Configure{Config: c, Generation: 1})
		if got := e.Trackers()[0].Role; got != want {
			t.Errorf("%s: role %q, want %q", check, got, want)
		}
	}
}
