package netnstests

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"quorate/internal/harness/lab"
)

// The policy's hint makes a push succeed, and push and doctor then name a script that differs. Each host has
// its own /run.
func TestScriptsAreCompared(t *testing.T) {
	t.Parallel()
	hosts := []string{"d1", "d2"}
	w := newWorld(t, hosts...)
	w.formWith(lab.FormOptions{DefaultPolicy: true}, hosts...)
	w.ready("d1", hosts...)
	install := func(host, text string) {
		w.sh(host, "printf '#!/bin/sh\\n"+text+"\\n' >/run/check.sh && chmod 700 /run/check.sh")
	}
	install("d1", "exit 0")
	install("d2", "true")
	conf := w.write("scripts.conf", "global_defs {\n script_user root\n}\n"+
		"vrrp_script chk {\n script \"/bin/sh /run/check.sh 'a b'\"\n}\n"+pairConf)

	const differs = "script /run/check.sh differs between directors: one version is on d1; another is on d2"
	refused := w.tryCtl("d1", "push", "--dry-run", conf)
	line := regexp.MustCompile(`run exactly .*`).FindString(refused.out + refused.err)
	if refused.code == 0 || line == "" || refused.mismatch([]string{"!differs"}) != "" {
		t.Fatalf("with the default policy: %v", refused)
	}
	line = strings.Replace(line, "********", `"a b"`, 1) // as the line's comment says
	for _, host := range hosts {
		w.sh(host, "cat >>"+w.stateDir(host)+"/policy <<'END'\n"+line+"\nEND")
	}
	w.prints("d1", "push "+conf, 0, differs, "scripts.conf:5")
	w.runs(1, hosts...)
	if bad := w.tryCtl("d2", "doctor").mismatch([]string{differs, "scripts.conf:5"}); bad != "" {
		t.Error(bad)
	}
	install("d2", "exit 0")
	if bad := w.tryCtl("d1", "doctor", "--all").mismatch([]string{"!differs"}); bad != "" {
		t.Error(bad)
	}
}

// A failover is refused while the target's script fails, and gives way when it fails later, although the
// weight is too small to undo the raise.
func TestFailoverYieldsToFailedScript(t *testing.T) {
	t.Parallel()
	hosts := []string{"d1", "d2"}
	w := newWorld(t, hosts...)
	w.form(hosts...)
	w.ready("d1", hosts...)
	w.ctl("d1", "push", w.write("yield.conf", "global_defs {\n script_user root\n}\n"+
		"vrrp_script chk {\n script \"/usr/bin/test ! -e /run/down\"\n timeout 30\n weight -1\n}\n"+
		strings.Replace(pairConf, "{\n", "{\n track_script {\n chk\n }\n", 1)))
	w.owned(30*time.Second, "d1", vip, hosts...)

	const failover = "failover VI_1 --to d2 --yes"
	w.sh("d2", "touch /run/down")
	w.comesToPrint(30*time.Second, "d1", "status", "d2 has priority 99")
	if r := w.tryCtl("d1", strings.Fields(failover)...); r.code == 0 ||
		r.mismatch([]string{"its check chk fails, and d1 is healthy"}) != "" {
		t.Fatalf("to a failed director: %v", r)
	}
	w.sh("d2", "rm /run/down")
	w.comesToPrint(30*time.Second, "d1", "status", "HEALTHY")
	w.prints("d1", failover, 0)
	w.owned(30*time.Second, "d2", vip, hosts...)
	w.sh("d2", "touch /run/down")
	w.owned(30*time.Second, "d1", vip, hosts...)
}
