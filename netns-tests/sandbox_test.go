package netnstests

import (
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// A director says so when quorate-scripts.service is down.
func TestScriptRunnerMissing(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "d1")
	conf := w.write("notify.conf", strings.Replace(pairConf, "    virtual_ipaddress",
		"    notify_master /bin/true\n    virtual_ipaddress", 1))
	w.start("d1", "/usr/bin/env", "QUORATE_SCRIPTS="+filepath.Join(w.runDir("d1"), "no-runner"),
		program(w, "clusterd"), "-n", "-f", conf, "-i", "d1", "--run-dir", w.runDir("d1"), "--state-dir", w.stateDir("d1"))
	const text = "quorate-scripts.service is unreachable"
	w.comesToPrint(15*time.Second, "d1", "status", "DEGRADED", text, "systemctl unmask")
	w.comesToPrint(5*time.Second, "d1", "doctor", text)
	if log := w.logOf("d1"); !strings.Contains(log, text) {
		t.Errorf("the log lacks %q:\n%s", text, log)
	}
}
