package config_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"testing"

	"quorate/config"
	"quorate/internal/harness/testenv"
)

func translate(text string) (string, config.Files, config.Diagnostics) {
	return config.ForKeepalived("k", config.Files{"k": text}, config.Options{ConfigID: "d1"}, "/dir")
}

func TestForKeepalived(t *testing.T) {
	text, scripts, found := translate(`cluster {
 fence off
}
vrrp_script db/1 {
 HTTP_GET {
  url { path /primary }
 }
 interval 0.25
 primary
}
vrrp_script dns {
 DNS_CHECK {
 }
}
virtual_server 192.0.2.1 80 {
 slow_start 5
 @d2 owner_only
 real_server 192.0.2.2 80 {
  lb_kind DR
  REDIS_CHECK {
  }
 }
}
`)
	const want = `vrrp_script db/1 {
    script "/dir/check-db_1.quorate.sh"
    user root
    timeout 1
    interval 1
    init_fail
}

vrrp_script dns {
}

virtual_server 192.0.2.1 80 {
    real_server 192.0.2.2 80 {
        lvs_method DR
    }
}
`
	if text != want || len(scripts) != 1 {
		t.Errorf("got %d scripts and\n%s", len(scripts), text)
	}
	var lines []string
	for _, d := range found {
		lines = append(lines, fmt.Sprint(d.Line, " ", d.Severity))
	}
	if got := strings.Join(lines, ", "); got != "1 warning, 5 warning, 8 warning, 9 warning, 12 error, 16 error, "+
		"19 warning, 20 error" {
		t.Errorf("findings: %s", got)
	}
}

// A translated check passes exactly when the built-in one does.
func TestTranslatedChecks(t *testing.T) {
	testenv.Need(t, "curl", "bash")
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/moved":
			w.WriteHeader(http.StatusFound)
		case r.URL.RequestURI() != "/it's?a=`b`&c" || r.Host != "site":
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	defer server.Close()
	port := server.URL[strings.LastIndexByte(server.URL, ':')+1:]
	const page = "url {\n path \"/it's?a=`b`&c\"\n virtualhost site\n }\n"
	for check, passes := range map[string]bool{
		"TCP_CHECK {\n connect_port " + port:                                                     true,
		"TCP_CHECK {\n connect_port 1":                                                           false,
		"REDIS_CHECK {\n connect_port " + port:                                                   false,
		"HTTP_GET {\n connect_port " + port + "\n" + page:                                        true,
		"HTTP_GET {\n connect_port " + port + "\n" + page + "url { path / }":                     false,
		"HTTP_GET {\n connect_port " + port + "\n url { path /moved }":                           false,
		"HTTP_GET {\n connect_port " + port + "\n url {\n path /moved\n status_code 200 302\n }": true,
		"HTTP_GET {\n connect_port 1\n" + page:                                                   false,
	} {
		_, scripts, found := translate("vrrp_script s {\n" + check + "\n}\n}\n")
		script := scripts["/dir/check-s.quorate.sh"]
		out, err := exec.CommandContext(t.Context(), "sh", "-c", script).CombinedOutput()
		if script == "" || passes != (err == nil) {
			t.Errorf("%s\nbecomes\n%s%v %v %s", check, script, found, err, out)
		}
	}
}
