package config

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

// No output that is not asked for secrets has one, however the file writes it.
func TestSecretsAreNotShown(t *testing.T) {
	const inst = "vrrp_instance X {\n interface eth0\n virtual_router_id 7\n virtual_ipaddress { 10.0.0.7 }\n authentication {\n  auth_type PASS\n  %\n }\n}\n"
	for name, text := range map[string]string{
		"plain":          strings.Replace(inst, "%", "auth_pass s3cr3t", 1),
		"quoted":         strings.Replace(inst, "%", `auth_pass "s3cr3t"`, 1),
		"tab, CRLF":      strings.Replace(inst, "%", "auth_pass\ts3cr3t\r", 1),
		"commented":      strings.Replace(inst, "%", "auth_pass x\n#auth_pass s3cr3t\n! auth_pass s3cr3t", 1),
		"conditional":    strings.Replace(inst, "%", "@d1 auth_pass s3cr3t\n@^d1 auth_pass s3cr3t2", 1),
		"variable":       "$P=s3cr3t\n" + strings.Replace(inst, "%", "auth_pass $P", 1),
		"braces":         "@d1 $P = s3cr3t\n" + strings.Replace(inst, "%", "auth_pass ${P}", 1),
		"by its name":    "$DBPASS=s3cr3t\n",
		"unused":         "$OLDCMD=/x -ps3cr3t\n$OLD=s3cr3t\n# $X=s3cr3t\n# router_id $OLD\n",
		"used by unused": "$A=s3cr3t\n$OLD=$A\n$B=s3cr3t\n$C= \\\n x $B \\\n s3cr3t\n$D=s3cr3t$E\n$E=$D\n",
		"two variables":  "$Q=s3cr3t\n$P=${Q}\n" + strings.Replace(inst, "%", "auth_pass ${P}", 1),
		"variable block": "$P=auth_pass s3cr3t\n" + strings.Replace(inst, "%", "$P", 1),
		"multi-line":     "$P= \\\n auth_type PASS \\\n auth_pass s3cr3t\n" + strings.Replace(inst, "%", "$P", 1),
		"too many words": strings.Replace(inst, "%", "auth_pass s3cr3t more", 1),
		"wrong place":    "auth_pass s3cr3t\n" + strings.Replace(inst, "%", "auth_pass s3cr3t", 1),
		"same line":      "vrrp_instance X { authentication { auth_type PASS\n auth_pass s3cr3t } }\n",
		"misspelt":       strings.Replace(inst, "%", "auth_passwd s3cr3t", 1),
		"wrong block":    strings.Replace(inst, " authentication {", " auth_pass s3cr3t\n authentication {", 1),
		"HMAC": strings.Replace(inst, " authentication {",
			" auth_hmac {\n key 1 s3cr3t\n }\n authentication {", 1),
		"HMAC, in hex": strings.Replace(inst, " authentication {",
			" auth_hmac {\n key 1 hex:s3cr3t\n active_key 1\n"+
				" mode s3cr3t\n active_key s3cr3t\n time_window 5 s3cr3t\n }\n authentication {", 1),
		"HMAC, usable": strings.Replace(inst, " authentication {", " auth_hmac {\n key 1 "+
			strings.Repeat("s3cr3t", 6)+"\n active_key 1\n }\n authentication {", 1),
		"mail":           "global_defs {\n smtp_auth lb s3cr3t\n}\n",
		"webhook":        "cluster {\n webhook slack https://hooks.example/s3cr3t severity info\n}\n",
		"severity first": "cluster {\n webhook feishu https://f.example/x severity info secret s3cr3t\n}\n",
		"its secret":     "cluster { webhook feishu https://f.example/x secret s3cr3t }\n",
		"its variable":   "$U=https://hooks.example/s3cr3t\ncluster {\n webhook slack $U\n}\n",
		"wrong webhook":  "cluster {\n webhook https://hooks.example/s3cr3t\n webhook slack s3cr3t\n}\n",
		"old webhook":    "cluster {\n # webhook slack https://hooks.example/s3cr3t\n}\n",
		"TLS":            "SSL {\n password s3cr3t\n ca /x\n}\n",
		"header":         header("Authorization Bearer s3cr3t"),
		"header, colon":  header("Authorization: Bearer s3cr3t"),
		"header, quoted": header("Authorization \"Bearer s3cr3t\""),
		"all quoted":     header("\"Authorization: Bearer s3cr3t\""),
		"mail, no user":  "global_defs {\n smtp_auth s3cr3t\n}\n",
		"LST": "~LST(P, s3cr3t, t) " + strings.Replace(strings.ReplaceAll(inst, "\n", " "), "%",
			"auth_pass $P", 1),
		"query":      page("/x?password=s3cr3t"),
		"last of it": page("/a/b?user=x&token=s3cr3t"),
		"key":        page("/a:b/c?key=s3cr3t"),
		"other block": strings.Replace(strings.Replace(inst, "authentication", "authentification", 1), "%",
			"s3cr3t", 1),
	} {
		checkShown(t, name, text)
	}
	// One statement where the password belongs, or a comment, that keepalived reads as something
	// else or not at all.
	for _, line := range []string{
		"auth_pass=s3cr3t", "auth_pass = s3cr3t", "auth_pass: s3cr3t", "auth_pass:s3cr3t", "Auth_pass s3cr3t",
		"AUTH-PASS s3cr3t", "auth_pass,s3cr3t", "auth_passs3cr3t",
		"auht_pass s3cr3t", "auth_psas s3cr3t", "auth_pss s3cr3t", "auth_password s3cr3t", "pass s3cr3t",
		"password s3cr3t", "pasword s3cr3t", "pwd: s3cr3t", "s3cr3t", "pw s3cr3t",
		"auth_type PASS s3cr3t", "auth_type s3cr3t", "auth_type PASS auth_pass s3cr3t", "auth_pass s3cr3t;",
		"auth_type PASS; auth_pass s3cr3t", "auth_pass s3cr3t; auth_type PASS", "auth_typ s3cr3t",
		"auth_pass x s3cr3t", "auth_pass x y s3cr3t", `auth_pass "x" s3cr3t`,
		"auth_pass x#s3cr3t", "auth_pass #s3cr3t", "auth_pass !s3cr3t", "auth_pass x!s3cr3t",
		"auth_pass x # was s3cr3t", "auth_pass x # auth_pass s3cr3t", `auth_pass x\#s3cr3t`,
		"//auth_pass s3cr3t", ";auth_pass s3cr3t", "# auth_pass=s3cr3t", "#password s3cr3t",
		"# password: s3cr3t",
		"# the old auth_pass was s3cr3t",
		"auth_pass $s3cr3t", "auth_pass x$s3cr3t", "auth_pass x${s3cr3t}", `auth_pass "s3cr3t`,
		`auth_pass s3cr3t"x`,
		"auth_pass s3cr3t {\n }", "auth_pass {s3cr3t}", "auth_pass 'x s3cr3t'",
		"virtual_router_id 7 auth_pass s3cr3t", "key 1 s3cr3t", "auth_pass 1 2 3 4 s3cr3t",
		"@d1 auth_pass=s3cr3t",
		"@d1 @d1 auth_pas s3cr3t", "~SEQ(N, 2) auth_pas s3cr3t",
		"}\n notify_master \"/x --password=s3cr3t\"\n unicast_peer {",
		"}\n notify_master \"/x --db-password s3cr3t\" u\n unicast_peer {",
		"}\n notify_master /x --password s3cr3t y z\n unicast_peer {",
		"}\n notify_master \"/usr/bin/mysql -ux -ps3cr3t\"\n unicast_peer {",
		"}\n notify_master \"/x -ps3cr3t -v\"\n unicast_peer {",
		"}\n notify_master \"/x -pA=s3cr3t\"\n unicast_peer {",
		"}\n notify_master \"/usr/bin/curl -uadmin:s3cr3t h\"\n unicast_peer {",
		"}\n notify_master \"/usr/bin/curl -u admin:s3cr3t h\"\n unicast_peer {",
		"}\n notify_master \"/usr/bin/curl --user=admin:a=s3cr3t h\"\n unicast_peer {",
		"}\n notify_master \"/usr/bin/curl -H 'Authorization: Basic s3cr3t' h\"\n unicast_peer {",
		"}\n notify_master \"/usr/bin/curl -H 'X-Api-Key: s3cr3t' h\"\n unicast_peer {",
		"}\n notify_master \"/x --api-key s3cr3t\"\n unicast_peer {",
		"}\n notify_master \"/x --apikey=s3cr3t\"\n unicast_peer {",
		"}\n notify_master \"/x https://hooks.slack.com/services/T0/s3cr3t\"\n unicast_peer {",
		"}\n notify_master \"/x --to='https://api.telegram.org/bot1:s3cr3t/send?a=b' y\"\n unicast_peer {",
		"}\n notify_master \"/x https://u:s3cr3t@chat.example/hooks/s3cr3t\"\n unicast_peer {",
		"}\n notify_master \"/usr/bin/redis-cli -h x -a s3cr3t ping\"\n unicast_peer {",
		"}\n notify_master \"/usr/bin/sshpass -p s3cr3t ssh -p 22 h\"\n unicast_peer {",
		"}\n notify_master \"PGPASSWORD=s3cr3t psql\"\n unicast_peer {",
		"}\n notify_master \"/usr/bin/curl https://u:s3cr3t@h/\"\n unicast_peer {",
	} {
		checkShown(t, line, strings.Replace(inst, "%", line, 1))
		if line == "s3cr3t" {
			continue // nothing shows that it is one
		}
		checkShown(t, line+", wrong block", strings.Replace(inst, " virtual_router_id",
			" "+strings.TrimPrefix(line, "}")+"\n virtual_router_id", 1))
	}
}

func page(path string) string {
	return strings.Replace(header("X y"), "path /", "path "+path, 1)
}

func header(line string) string {
	return "virtual_server 10.0.0.1 80 {\n real_server 10.0.0.2 80 {\n HTTP_GET {\n http_header " + line +
		"\n url {\n path /\n }\n }\n }\n}\n"
}

// checkShown fails when a secret of a text is in anything that is shown of it.
func checkShown(t *testing.T, name, text string) {
	t.Helper()
	src := Files{"k": text}
	opt := Options{ConfigID: "d1"}
	outs := map[string]string{"mask": MaskSecrets(src)["k"]}
	if twice := MaskSecrets(Files{"k": outs["mask"]})["k"]; twice != outs["mask"] {
		t.Errorf("%s: masked twice it is another text:\n%s\n%s", name, outs["mask"], twice)
	}
	vault := Vault{Name: "1", Main: "k", Files: src}
	outs["tags"] = TagSecrets(vault)["k"]
	if got, ds := RestoreSecrets("k", Files{"k": outs["tags"]}, []Vault{vault}, nil); len(ds) > 0 || got["k"] != text {
		t.Errorf("%s: is not restored: %s\n%s", name, ds.Text(nil), got["k"])
	}
	if again := TagSecrets(Vault{Name: "2", Files: Files{"k": outs["tags"]}})["k"]; again != outs["tags"] {
		t.Errorf("%s: tagged twice it is another text:\n%s\n%s", name, outs["tags"], again)
	}
	cfg, ds := Parse("k", src, opt)
	outs["findings"] = ds.Text(src) + fmt.Sprintf("%+v", ds)
	outs["print"], _ = Print("k", src, opt, PrintOptions{})
	statements, _ := Statements("k", src, opt, PrintOptions{})
	j, err := json.Marshal(statements)
	if err != nil {
		t.Fatal(err)
	}
	outs["json"] = string(j)
	other, _ := Parse("k", Files{"k": strings.ReplaceAll(text, "s3cr3t", "s3cr3t0")}, opt)
	outs["diff"] = strings.Join(changes(cfg, other), "\n")
	cfg.Mask()
	outs["tree"] = dump(cfg)
	_, across := Render("k", src, []string{"d1", "d2"})
	outs["render"] = across.Text(src) + fmt.Sprintf("%+v", across)
	for what, out := range outs {
		if strings.Contains(out, "s3cr3t") {
			t.Errorf("%s: %s shows the secret:\n%s", name, what, out)
		}
	}
	if n := strings.Count(outs["mask"], "\n"); n != strings.Count(text, "\n") {
		t.Errorf("%s: masked text has %d lines", name, n)
	}
}

// What was shown in place of a password is not a password.
func TestMaskedTextIsRefused(t *testing.T) {
	text := "vrrp_instance X {\n interface eth0\n virtual_router_id 7\n priority 100\n virtual_ipaddress { 10.0.0.7 }\n authentication {\n auth_type PASS\n auth_pass " + Stars + "\n }\n}\n"
	_, ds := Parse("k", Files{"k": text}, Options{})
	if len(ds) != 1 || ds[0].Code != "masked-secret" || ds[0].Line != 8 {
		t.Errorf("found:\n%s", ds.Text(nil))
	}
	shown := MaskSecrets(Files{"k": strings.Replace(text, Stars, "abcd", 1)})["k"]
	if _, ds := Parse("k", Files{"k": shown}, Options{}); !ds.HasErrors() {
		t.Errorf("masked text is accepted:\n%s", shown)
	}
	for _, text := range []string{text, "SSL {\n password " + Stars + "\n}\n",
		"global_defs {\n smtp_auth lb " + Stars + "\n}\n",
		"cluster {\n webhook json " + Stars + "\n}\n", header("X " + Stars), page("/x?" + Stars),
		strings.Replace(text, "authentication {\n auth_type PASS\n auth_pass", "auth_hmac {\n key 1", 1)} {
		_, ds := Parse("k", Files{"k": strings.Replace(text, Stars, Stars+"-12-1-0a9f3c", 1)}, Options{})
		if !strings.Contains(ds.Text(nil), "[masked-secret]") {
			t.Errorf("a tagged mask is accepted:\n%s", text)
		}
	}
	parts := strings.Replace(page("/x?token="+Stars), " HTTP_GET {", " notify_up \"/x -p"+Stars+
		"\"\n HTTP_GET {", 1)
	if _, ds := Parse("k", Files{"k": parts}, Options{}); strings.Count(ds.Text(nil),
		"[masked-secret]") != 2 {
		t.Errorf("stars in a command and in a path, found:\n%s", ds.Text(nil))
	}
	tls := "SSL {\n ca /etc/ca.pem\n password " + Stars + "\n}\n"
	if _, ds := Parse("k", Files{"k": tls}, Options{}); !ds.HasErrors() {
		t.Errorf("stars are taken for the password of a key:\n%s", tls)
	}
}
