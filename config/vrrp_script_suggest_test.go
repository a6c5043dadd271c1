package config

import (
	"strings"
	"testing"
)

func withTrackedScript(body string) Files {
	return Files{"k": "vrrp_script chk {\n" + body + "\ninterval 3\n}\nvrrp_instance V {\ninterface eth0\n" +
		"virtual_router_id 5\npriority 9\nvirtual_ipaddress { 10.0.0.7 }\ntrack_script { chk }\n}\n"}
}

func TestSuggestBuiltIn(t *testing.T) {
	const get, tcp = "HTTP_GET { http_protocol 1.1 url { path / ", "TCP_CHECK { connect_port 80 }"
	for command, want := range map[string]string{
		"/usr/bin/curl -fs http://127.0.0.1/": get + "status_code 200-399 } }",
		"curl -s -o /dev/null 127.0.0.1":      get + "status_code 200-599 } }",
		"curl -fsSm1 http://[::1]:8008/a/b.txt": "HTTP_GET { connect_ip ::1 connect_port 8008 connect_timeout 1 " +
			"http_protocol 1.1 url { path /a/b.txt status_code 200-399 } }",
		"curl --fail --insecure https://localhost": "SSL_GET { http_protocol 1.1 virtualhost localhost enable_sni " +
			"url { path / status_code 200-399 } }",
		"sh -c 'curl -f http://127.0.0.1 >/dev/null 2>&1 || exit 1'": get + "status_code 200-399 } }",
		"bash -c 'curl -f http://127.0.0.1 &>/dev/null'":             get + "status_code 200-399 } }",
		"wget -qO- --timeout=5 http://127.0.0.1/":                    get + "} }",
		"wget -q --spider http://127.0.0.1/":                         get + "} }",
		"nc -z 127.0.0.1 80":                                         tcp,
		"timeout 0.5s nc -zw2 127.0.0.1 80":                          "TCP_CHECK { connect_port 80 connect_timeout 0.5 }",
		"timeout 3 /bin/bash -c '</dev/tcp/127.0.0.1/80'":            tcp,
		"bash -c 'exec 3<>/dev/tcp/localhost/80'":                    tcp,
		"</dev/tcp/127.0.0.1/80":                                     tcp,

		"curl -fL http://127.0.0.1/":                            "",
		"curl -f https://127.0.0.1/":                            "",
		"curl -f http://192.0.2.1/":                             "",
		"curl -f http://127.0.0.1/ http://127.0.0.1/b":          "",
		"curl -f http://127.0.0.1/ >/dev/null":                  "",
		"curl -f http://127.0.0.1/a/../b":                       "",
		"curl -fo /tmp/page http://127.0.0.1/":                  "",
		"curl -f ftp://127.0.0.1/":                              "",
		"curl -f http://127.0.0.1/ -m":                          "",
		"curl -f http://u:s3cr3t@127.0.0.1/":                    "",
		"curl -f http://127.0.0.1/?t=s3cr3t":                    "",
		"curl -f -H 'Authorization: s3cr3t' http://127.0.0.1/":  "",
		"sh -c 'curl -s http://127.0.0.1/ | grep ok'":           "",
		"sh -c 'curl -f http://127.0.0.1/ || systemctl stop x'": "",
		"sh -c 'curl -f http://127.0.0.1 &>/dev/null'":          "",
		"sh -c '</dev/tcp/127.0.0.1/80'":                        "",
		"bash -c 'cat </dev/tcp/127.0.0.1/80'":                  "",
		"wget http://127.0.0.1/":                                "",
		"nc 127.0.0.1 80":                                       "",
		"nc -zu 127.0.0.1 53":                                   "",
		"nc -z 127.0.0.1 80-90":                                 "",
		"timeout 1m nc -z 127.0.0.1 80":                         "",
		"timeout 1":                                             "",
		"sh -c ''":                                              "",
	} {
		cfg, _ := Parse("k", withTrackedScript(`script "`+command+`"`), Options{})
		var block string
		for _, d := range cfg.SuggestBuiltIn() {
			_, block, _ = strings.Cut(d.Hint, "\n")
		}
		if got := strings.Join(strings.Fields(block), " "); got != want {
			t.Errorf("%s:\n got %s\nwant %s", command, got, want)
		}
		if block == "" {
			continue
		}
		src := withTrackedScript(block)
		if cfg, ds := Parse("k", src, Options{}); ds.HasErrors() || ds.Count(Warning) > 0 || cfg.Scripts[0].Check == nil {
			t.Errorf("%s: the suggestion does not parse:\n%s", command, ds.Text(src))
		}
	}
}
