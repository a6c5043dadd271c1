package evidence

import (
	"strings"
	"testing"

	"quorate/config"
)

// Whatever a secret stands in, it does not get out; and what is none stays.
func TestScrubber(t *testing.T) {
	conf := config.Files{"a": `$PW=canary-1
global_defs {
    smtp_auth user canary-2
}
vrrp_script x {
    script "/bin/check --password canary-3 ${PW}"
}
vrrp_instance VI {
    authentication {
        auth_pass 1111   # guards against mistakes
    }
}
`}
	clean := NewScrubber(conf)
	for _, text := range []string{
		"script /bin/check --password canary-3 canary-1: exit 1",
		"535 authentication failed for user, canary-2",
		`curl -H "Authorization: Bearer canary-4" http://x/`, "Proxy-Authorization=Basic canary-4",
		"bearer canary-4",
		"mysql --password=canary-4 -h x", "check --token 'canary-4'", `{"api_key":"canary-4 5","n":1}`,
		"PGPASSWORD=canary-4 psql",
		"Set-Cookie: canary-4; path=/", "http://u:canary-4@host/", "https://host/x?sig=canary-4&b=c",
		"https://hooks.slack.com/services/canary-4", "https://example.com/hooks/canary-4",
		"https://oapi.dingtalk.com/robot/canary-4", "quorate1.canary-4",
		"-----BEGIN PRIVATE KEY-----\ncanary-4\n-----END PRIVATE KEY-----",
	} {
		if got := clean.Clean(text); strings.Contains(got, "canary") || !strings.Contains(got, Stars) {
			t.Errorf("%s\nbecame\n%s", text, got)
		}
	}
	if got := clean.Clean(`{"api_key":"canary-4","n":1}`); got != `{"api_key":"`+Stars+`","n":1}` {
		t.Errorf("JSON became %s", got)
	}
	for _, text := range []string{
		"VI_1 BACKUP -> MASTER, master-down: no advert from any router for 3.4s", "rx 311112 packets",
		"it guards against mistakes", "https://192.0.2.1:8377/api/v1/node",
		"clusterctl token create; then clusterctl join",
		"quorate 52 user 1 pid 1234", "token bucket of 5/second",
	} {
		if got := clean.Clean(text); got != text {
			t.Errorf("%s\nbecame\n%s", text, got)
		}
	}
	if got := clean.Clean("auth_pass 1111, 11112"); got != "auth_pass "+Stars+", 11112" {
		t.Error(got)
	}
}
