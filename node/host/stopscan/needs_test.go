package stopscan

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"quorate/config"
)

// needs returns the findings for a check script with that path below a new directory.
func needs(t *testing.T, dir, name, text string, args ...string) config.Diagnostics {
	t.Helper()
	file := filepath.Join(dir, name)
	if err := os.WriteFile(file, []byte(text), 0o700); err != nil {
		t.Fatal(err)
	}
	script := &config.Script{Name: "alive", Command: config.Command{Argv: append([]string{file}, args...)}}
	return NeedKeepalived([]*config.Script{script}, nil, nil, nil)
}

// Conditions that hold only while keepalived runs.
var lookups = []string{
	"pgrep keepalived", "/usr/bin/pgrep -x keepalived >/dev/null 2>&1", "pgrep -f /usr/sbin/keepalived &>/dev/null",
	"killall -0 keepalived 2>/dev/null", "pkill -0 keepalived", "sudo pidof keepalived > /dev/null",
	"ps -ef | grep keepalived | grep -v grep", "ps aux | grep -v grep | grep -q keepalived", "ps ax | grep '[k]eepalived'",
	"ps -e | grep keepalived", "ps -C keepalived", "systemctl is-active --quiet keepalived.service",
	"systemctl status keepalived | grep -q running", "service keepalived status", "/etc/init.d/keepalived status",
	`[ "$(systemctl is-active keepalived)" = active ]`, "test -f /run/keepalived.pid", "[ -s /var/run/keepalived.pid ]",
	"kill -0 $(cat /run/keepalived.pid)", "[ -d /proc/`cat /run/keepalived.pid` ]", "pgrep -F /run/keepalived.pid",
	`[ -n "$(pidof keepalived)" ]`, "[ `ps -C keepalived --no-header | wc -l` -gt 0 ]", "[[ $(pgrep -c keepalived) != 0 ]]",
	"[ $(ps -ef | grep keepalived | grep -v grep | wc -l) -ge 1 ]", `ps -p "$(cat /run/keepalived.pid)"`,
}

// Conditions that can hold without keepalived.
var otherConditions = []string{
	"pgrep nginx", "pidof keepalived clusterd", "pgrep 'keepalived|clusterd'", "ps aux | grep keepalived",
	"pgrep keepalived-exporter", "test -f /etc/keepalived/keepalived.conf", "test -f /etc/keepalived/nginx.pid",
	"ssh other pgrep keepalived", "systemctl is-enabled keepalived", "systemctl is-active keepalived nginx",
	"systemctl is-active keepalived | grep active", "[ -n $(pidof keepalived) ]", "ps -ef | grep nginx | grep -v keepalived",
	"[ $(ps -C keepalived | wc -l) -gt 0 ]", "pgrep keepalived | wc -l", "[ ! -f /run/keepalived.pid ]",
	"sudo pgrep -f keepalived", "command -v keepalived",
}

// Scripts in which COND stands for a condition, and OTHER for one that has nothing to do with keepalived.
var shapes = []string{
	"COND", "COND\nexit $?", "COND; exit", "COND || exit 1\nOTHER", "OTHER && COND", "COND && OTHER", "COND || OTHER",
	"COND || true", "! COND", "COND\nOTHER", "set -e\nCOND\nOTHER", "set -e\nCOND && OTHER\nexit 0", "set -e; set +e; COND; :",
	"if COND; then exit 0; else exit 1; fi", "if ! COND; then\n echo down\n exit 2\nfi\nexit 0", "if COND; then OTHER; fi",
	"if OTHER; then exit 0; elif COND; then exit 0; fi; exit 1", "if OTHER; then COND || exit 1; fi",
	"COND\nif [ $? -ne 0 ]; then exit 1; fi", "COND\nrc=$?\nOTHER\nexit $rc", "rc=0; COND || rc=1; exit $rc",
	"rc=1; COND && rc=0; OTHER && rc=0; exit $rc", "COND || { echo down; exit 1; }", "COND && exit 0\nexit 1",
	"up() {\n COND\n}\nup || exit 1", "function up {\n COND || return 1\n}\nup\nexit 0", "unused() { COND; }",
	"die() { echo $1; exit 1; }\nCOND || die down\nOTHER", "for i in 1 2 3; do COND && exit 0; done; exit 1",
	"# COND\nOTHER", "OTHER || { COND && exit 1; }\nexit 0", "COND\nif [ $? = 0 ]\nthen\n exit 1\nfi",
	"if COND; then\n if OTHER; then exit 0; fi\nfi\nexit 1",
}

// A check is refused exactly if bash shows that it cannot pass.
func TestNeedsKeepalived(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	fill := func(shape, cond, other string) string {
		return strings.NewReplacer("COND", cond, "OTHER", other).Replace(shape)
	}
	for _, shape := range shapes {
		failsIf := func(cond string) bool {
			return exec.Command("bash", "-c", fill(shape, cond, "true")).Run() != nil &&
				exec.Command("bash", "-c", fill(shape, cond, "false")).Run() != nil
		}
		fails := failsIf("false")
		for _, cond := range lookups {
			text := "#!/bin/bash\n" + fill(shape, cond, "curl -f localhost")
			if found := needs(t, dir, "check", text); found.HasErrors() != fails {
				t.Errorf("it cannot pass: %t, but the findings are %v:\n%s", fails, found, text)
			}
		}
		if failsIf("true") {
			continue
		}
		for _, cond := range otherConditions {
			text := "#!/bin/bash\n" + fill(shape, cond, "curl -f localhost")
			if found := needs(t, dir, "check", text); len(found) > 0 {
				t.Errorf("refused with %v:\n%s", found, text)
			}
		}
	}
}

func TestNeedsKeepalivedInContext(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, c := range []struct {
		name, text, arg string
		line            int // of the lookup, or 0 if the check can pass
	}{
		{"check", "#!/bin/sh\n\nkillall -0 $1", "keepalived", 3},
		{"check", "killall -0 $1", "nginx", 0},
		{"check", "for p in nginx keepalived; do\n pidof $p || exit 1\ndone", "", 2},
		{"check", "#!/bin/sh -e\nn=$(pgrep -c keepalived)\ntrue", "", 2},
		{"check", "exec pidof keepalived\nexit 0", "", 1},
		{"check", "sh -c 'pidof keepalived'", "", 1},
		{"check", "pgrep -f keepalived", "", 1},
		{"check_keepalived.sh", "pgrep -f keepalived", "", 0}, // it finds itself
		{"keepalived.sh", "pgrep keepalived", "", 0},
		{"check", "pidof nginx || systemctl stop keepalived", "", 0},
		{"check", "trap 'exit 0' EXIT\npidof keepalived", "", 0},
		{"check", "case $1 in a) exit 0;; esac\npidof keepalived", "a", 0},
		{"check", "#!/usr/bin/python3\npidof keepalived", "", 0},
		{"check", "exit 1", "", 0},
		{"check", "f() { f; }; f; pidof keepalived", "", 0},
		{"check", dir + "/check; pidof keepalived", "", 0},
		{"check", strings.Repeat("a && b\n", 50) + "pidof keepalived", "", 0},
	} {
		found := needs(t, dir, c.name, c.text, c.arg)
		at := fmt.Sprintf("%s/%s:%d)", dir, c.name, c.line)
		if (c.line > 0) != (len(found) == 1) || c.line > 0 && !strings.Contains(found[0].Message, at) {
			t.Errorf("%s: found %v, want line %d:\n%s", c.name, found, c.line, c.text)
		}
	}
}

// No fragment of a script makes the search panic.
func TestNeedsKeepalivedInFragments(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, text := range append(shapes, "sh -c", "sh -e", "sudo", "[ ]", "grep '(' | ''", "a=$( ) `` $(( 1 ))", "function") {
		for k := range len(text) + 1 {
			needs(t, dir, "check", text[:k])
			needs(t, dir, "check", text[k:])
		}
	}
}
