package host

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"quorate/config"
	"quorate/internal/harness/testenv"
	"quorate/node/host/generations"
	"quorate/node/host/hosttest"
	"quorate/node/host/internal/workertest"
)

// TestIPVSInGuest proves on a real kernel what a checker does to its IPVS besides the services:
// settings come with them and go with them, and a table that somebody has emptied is full again
// within a second.
func TestIPVSInGuest(t *testing.T) {
	if !testenv.InUML(t, testenv.Guest{Modules: []string{"ipv6"}}) {
		return
	}
	testenv.Need(t, "ipvsadm", "ip")
	run := func(name string, args ...string) string {
		t.Helper()
		path, _ := testenv.Find(name)
		out, err := exec.Command(path, args...).CombinedOutput()
		if err != nil {
			t.Fatalf("%s %v: %v\n%s", name, args, err, out)
		}
		return string(out)
	}
	settings := func() string {
		t.Helper()
		text := run("ipvsadm", "-L", "--timeout")
		for _, name := range []string{"expire_nodest_conn", "expire_quiescent_template", "conn_reuse_mode"} {
			b, err := os.ReadFile("/proc/sys/net/ipv4/vs/" + name)
			hosttest.Must(t, err)
			text += name + " " + string(b)
		}
		return text
	}
	run("ip", "link", "set", "lo", "up")
	run("ipvsadm", "-Ln") // loads the module
	before := settings()

	const conf = `global_defs {
    lvs_timeouts tcp 600
    lvs_expire_nodest_conn on
}
virtual_server 10.0.0.100 80 {
    lb_algo rr
    lb_kind NAT
    protocol TCP
    real_server 10.0.0.1 80 {
    }
}
virtual_server fd00::100 80 {
    lb_algo rr
    lb_kind NAT
    protocol TCP
    real_server fd00::1 80 {
    }
}
`
	log := &hosttest.LogBuffer{}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() {
		done <- RunChecker(ctx, CheckerConfig{Node: "lb1", RunDir: t.TempDir(), Logger: log.Logger(),
			Load: func() (*config.Config, int64, error) {
				c, err := (*generations.Dir)(nil).Parser(config.Options{ConfigID: "lb1"})(workertest.Generation(1, conf))
				return c, 1, err
			}})
	}()
	full := func() bool { return strings.Count(run("ipvsadm", "-Sn"), "\n") == 4 }
	hosttest.Eventually(t, 10*time.Second, full, log.String)
	with := settings()
	for _, want := range []string{"600 120 300\n", "expire_nodest_conn 1\n", "expire_quiescent_template 0\n",
		"conn_reuse_mode 1\n"} {
		if !strings.Contains(with, want) {
			t.Errorf("no %q in\n%s", want, with)
		}
	}
	for range 2 {
		testenv.Measure(t, 300*time.Millisecond, func() error {
			run("ipvsadm", "-C")
			start := time.Now()
			for !full() && time.Since(start) < 20*time.Second {
				time.Sleep(10 * time.Millisecond)
			}
			if took := time.Since(start); took > 1500*time.Millisecond { // a second, and the guest's slowness
				return fmt.Errorf("the table was full again after %v", took)
			}
			return nil
		})
	}
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
	if left := run("ipvsadm", "-Sn"); left != "" {
		t.Errorf("left:\n%s", left)
	}
	if after := settings(); after != before {
		t.Errorf("settings are\n%swere\n%s", after, before)
	}
}
