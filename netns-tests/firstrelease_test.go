package netnstests

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorate/internal/program/scriptpolicy"
)

// Three directors of 506b534 are upgraded by stopping and starting them. The first one waits among
// two that still run 506b534 and accept a push. Then all are stopped, and started one by one.
// At the end one of them is downgraded to c5548a8c.
func TestUpgradeFrom506b534(t *testing.T) {
	t.Parallel()
	needReleases(t)
	w := newWorld(t, "d1", "d2", "d3", "rs1")
	directors := []string{"d1", "d2", "d3"}
	start := func(host string) {
		t.Helper()
		w.startClusterd(host)
		w.eventually(20*time.Second, host+" answers", func() string {
			if r := w.tryCtl(host, "history"); r.code != 0 {
				return r.String()
			}
			return ""
		})
	}
	statusSays := func(host string, want ...string) {
		t.Helper()
		w.eventually(20*time.Second, "status on "+host, func() string {
			r := w.tryCtl(host, "status", "-o", "json")
			for _, text := range want {
				if !strings.Contains(r.out, text) {
					return fmt.Sprintf("%q is missing in %v", text, r)
				}
			}
			return ""
		})
	}
	for _, h := range directors {
		w.install(h, filepath.Join(os.Getenv(binEnv), firstRelease))
		as := []string{"--name", h, "--address", w.address(h), "--state-dir", w.stateDir(h)}
		if h == "d1" {
			w.ctl(h, append([]string{"init"}, as...)...)
		} else {
			w.ctl(h, append([]string{"join", strings.TrimSpace(w.ctl("d1", "token", "create"))}, as...)...)
		}
		start(h)
	}
	w.ready("d1", directors...)
	// No script policy of today allows this script, and 506b534 had none.
	ran := filepath.Join(w.dir, "ran")
	text := fmt.Sprintf(`vrrp_instance web {
    interface eth0
    virtual_router_id 51
@d1 priority 150
@d2 priority 100
@d3 priority 50
    notify_master %s
    virtual_ipaddress {
        %s
    }
}
`, w.script("master.sh", "touch "+ran+"\n"), vip)
	push := func(host string, generation int) {
		t.Helper()
		text += fmt.Sprintf("# %d\n", generation)
		w.ctl(host, "push", w.write("next.conf", text), "-m", fmt.Sprint("change ", generation))
	}
	push("d1", 1)
	w.owned(15*time.Second, "d1", vip, directors...)
	w.runs(1, directors...)

	// Neither --upgrade nor a second clusterd disturbs the running one.
	pidFile := filepath.Join(w.runDir("d1"), "clusterd.pid")
	pid := string(readFile(t, pidFile))
	w.install("d1", os.Getenv(binEnv))
	for _, arg := range []string{"--upgrade", "-n"} {
		out, err := w.lab.Host("d1").Command(w.ctx, w.director("d1").Clusterd, arg, "--state-dir",
			w.stateDir("d1"), "--run-dir", w.runDir("d1")).CombinedOutput()
		if err == nil || !strings.Contains(string(out), "runs release 0.6.0") ||
			!strings.Contains(string(out), "systemctl restart clusterd") {
			t.Fatalf("clusterd %s: %v\n%s", arg, err, out)
		}
	}
	w.steady(time.Second, "d1", vip, directors...)
	w.ready("d1", directors...)
	if now := string(readFile(t, pidFile)); now != pid {
		t.Errorf("the PID file had %q and has %q", pid, now)
	}

	w.end("d1", "clusterd", syscall.SIGTERM)
	start("d1")
	statusSays("d1", "d2 still runs release 0.6.0", "the upgrade from release 0.6.0 is waiting for d2, d3")
	w.owned(15*time.Second, "d1", vip, directors...)
	if got := w.ctl("d1", "get", "--show-secrets"); !strings.Contains(got, text) {
		t.Errorf("get on the only upgraded director prints\n%s", got)
	}
	push("d2", 2) // the old majority

	for _, h := range directors {
		w.end(h, "clusterd", syscall.SIGTERM)
		w.install(h, os.Getenv(binEnv))
	}
	if err := os.Remove(ran); err != nil {
		t.Fatal(err)
	}
	start("d2")
	w.owned(15*time.Second, "d2", vip, directors...) // without a quorum
	w.eventually(5*time.Second, "the notify script runs", func() string {
		if _, err := os.Stat(ran); err != nil {
			return err.Error()
		}
		return ""
	})
	start("d1")
	statusSays("d1", "the upgrade from release 0.6.0 is waiting for d3", "clusterctl member remove d3")
	w.runs(2, "d1", "d2")
	push("d1", 3)
	start("d3")
	w.ready("d1", directors...)
	w.runs(3, directors...)
	w.owned(15*time.Second, "d1", vip, directors...)
	for _, h := range directors {
		w.eventually(20*time.Second, h+" completes the upgrade", func() string {
			if _, err := os.Stat(filepath.Join(w.stateDir(h), firstRelease)); !errors.Is(err, fs.ErrNotExist) {
				return "the old files are still there"
			}
			return ""
		})
		history := w.ctl(h, "history")
		for n := 1; n <= 3; n++ {
			if !strings.Contains(history, fmt.Sprint("change ", n)) {
				t.Errorf("history on %s lacks generation %d:\n%s", h, n, history)
			}
		}
		if got := w.ctl(h, "get", "--show-secrets"); !strings.Contains(got, text) {
			t.Errorf("get on %s prints\n%s", h, got)
		}
	}
	statusSays("d3", `"verdict": "HEALTHY"`)

	owner, err := user.Lookup(clusterUser)
	if err != nil {
		t.Fatal(err)
	}
	want := owner.Uid
	if scriptpolicy.InUserNamespace() { // the cluster worker does not change its user there
		want = "0"
	}
	for _, name := range []string{"node.json", "node.key", "raft", "generations/gen-1.json"} {
		var st syscall.Stat_t
		if err := syscall.Stat(filepath.Join(w.stateDir("d3"), name), &st); err != nil ||
			fmt.Sprint(st.Uid) != want {
			t.Errorf("%s belongs to user %d, want %s: %v", name, st.Uid, want, err)
		}
	}

	// c5548a8c reads the converted directory, and the files that carry a version.
	w.end("d3", "clusterd", syscall.SIGTERM)
	w.install("d3", filepath.Join(os.Getenv(binEnv), secondRelease))
	start("d3")
	w.ready("d1", directors...)
	w.runs(3, directors...)
	if log := w.logOf("d3"); strings.Contains(log, "damaged") {
		t.Errorf("after the downgrade d3 logs\n%s", log)
	}
	push("d3", 4)
	w.runs(4, directors...)
}
