package config

import (
	"encoding/json"
	"strings"
	"testing"
)

var secretChecks = []string{
	"REDIS_CHECK {\npassword s3cr3t\n}",
	"REDIS_CHECK { password s3cr3t }",
	"HTTP_GET {\nhttp_header Authorization Bearer s3cr3t\nurl {\npath /\nregex \"a b\"\nstatus_code 200 301-302\n}\n}",
	"SSL_GET {\nhttp_header X-Any s3cr3t\nurl { path /x?token=s3cr3t }\n}",
}

func TestSecretsOfBuiltInChecksAreNotShown(t *testing.T) {
	for _, block := range secretChecks {
		checkShown(t, block, withTrackedScript(block)["k"])
	}
}

// fmt, render, import and the JSON form keep the meaning of a built-in check.
func TestBuiltInChecksSurviveConversion(t *testing.T) {
	for _, block := range append([]string{"TCP_CHECK { connect_port 80 }", "SMTP_CHECK {\nhelo_name a\n}",
		"DNS_CHECK {\nname a.test\ntype A\n}", "PING_CHECK { connect_ip 10.0.0.1 }",
		"UDP_CHECK {\nconnect_port 7\npayload 01 02\nrequire_reply\n}"}, secretChecks...) {
		src := withTrackedScript(block)
		want, _ := Parse("k", src, Options{})
		forms := map[string]string{"fmt": Format(src["k"])}
		forms["render"], _ = Print("k", src, Options{}, PrintOptions{ShowSecrets: true})
		forms["import"], _ = Merge("k", []string{"d1", "d2"}, map[string]string{"d1": "k", "d2": "k"},
			func(node string) Source {
				if node == "d2" { // differs inside the block
					return withTrackedScript(strings.Replace(block, "{", "{\nbindto 10.0.0.2\n", 1))
				}
				return src
			})
		statements, _ := Statements("k", src, Options{}, PrintOptions{ShowSecrets: true})
		data, err := json.Marshal(statements)
		if err == nil {
			forms["JSON"], err = FromJSON(data)
		}
		if err != nil {
			t.Fatal(err)
		}
		for name, text := range forms {
			got, ds := Parse("k", Files{"k": text}, Options{ConfigID: "d1"})
			if ds.HasErrors() || len(got.Scripts) != 1 || len(changes(want, got)) > 0 {
				t.Errorf("%s changes %q: %v\n%s", name, block, ds, text)
			}
		}
	}
}
