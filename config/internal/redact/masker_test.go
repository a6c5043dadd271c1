package redact

import (
	"testing"

	"quorate/config/internal/schema"
)

// What is no secret stays readable.
func TestOrdinaryLinesAreShown(t *testing.T) {
	for _, line := range []string{"auth_type PASS", "auth_type PASS;", "auth_type none", "auth_type PASS # the same on all routers",
		"authentication {",
		"check_password weight 20", "key /etc/ssl/key.pem", "# pass traffic to the next hop",
		"# the password is in the vault", `script "/etc/keepalived/check_password.sh 10.0.0.1 80"`,
		`misc_path "/bin/grep root /etc/passwd"`, "notify_master /usr/bin/bypass on", "path /login?user=x",
		"virtual_server 2001:db8::1 80 {", "persistence_timeout 50", "vrrp_script chk_pass {", "auth_pass",
		"track_script {", `script "/x -p80 -u 10.0.0.1:80 -p443,80 -p/run/x.pid -port 80 -p$PORT -uroot"`,
		`script "/x -u http://10.0.0.1:80/ -p 80 -u nobody"`, "path /a/b?user=x&page=2",
		"------", "# _-_-_-", "$BYPASS=1", `script "/x -a 10.0.0.1 https://example.org/health"`} {
		if m := (Masker{}); len(m.Line(line)) > 0 {
			t.Errorf("%q becomes %q", line, Hide(line, (&Masker{}).Line(line)))
		}
	}
	schema.EachRow(func(f []string) {
		if kw := f[1]; len(new(Masker).Line(kw+" 10 20")) > 0 && schema.IsPublic(kw) && kw != "auth_type" {
			t.Errorf("%q is taken for a secret", kw)
		}
	})
}
