package netnstests

import (
	"regexp"
	"testing"

	"quorate/internal/lab"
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
