package redact

import (
	"slices"
	"testing"

	"quorate/config/internal/schema"
)

// What is no secret stays readable.
func TestOrdinaryLinesAreShown(t *testing.T) {
	for _, line := range []string{"auth_type PASS", "auth_type PASS;", "auth_type none", "auth_type PASS # the same on all routers",
		"authentication {",
		"check_password weight 20", "key /etc/ssl/key.pem", "# pass traffic to the next hop",
		"# the password is in the vault", `script "/etc/keepalived/check_password.sh"`, "script weight 20",
		"notify_master /usr/bin/bypass # on", "path /login", "# notify the team first", "# script that checks nginx",
		"virtual_server 2001:db8::1 80 {", "persistence_timeout 50", "vrrp_script chk_pass {", "auth_pass",
		"track_script {", "include conf.d/?.conf", `regex "/a?b c"`, "# does it work? yes", "notify_fifo /run/x root",
		"------", "# _-_-_-", "# see https://example.org/health"} {
		if m := (Masker{}); len(m.Line(line)) > 0 {
			t.Errorf("%q becomes %q", line, Hide(line, (&Masker{}).Line(line)))
		}
	}
	for _, text := range []string{"$BYPASS=1\nweight $BYPASS", "$A=1\n# $A=2\n$B=${A}0\n$OLD=" + Stars + "\nweight $B",
		"$IF=eth0\n$B= \\\n interface $IF\n$B", "webhook json " + Stars + " severity info " + Stars} {
		if got := Files(map[string]string{"k": text})["k"]; got != text {
			t.Errorf("%q becomes %q", text, got)
		}
	}
	schema.EachRow(func(f []string) {
		if kw := f[1]; len(new(Masker).Line(kw+" 10 20")) > 0 && schema.IsPublic(kw) && kw != "auth_type" &&
			!slices.Contains(schema.CommandKeywords(), kw) {
			t.Errorf("%q is taken for a secret", kw)
		}
	})
}
