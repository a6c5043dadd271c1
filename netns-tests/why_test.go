package netnstests

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"
)

// An operator who looks for a cause is not sent to an innocent director: not after a rolling
// restart, not when a worker was replaced, and not when the owner is frozen and cannot say anything
// itself.
func TestCausesOfAnIncident(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "d1", "d2", "d3")
	w.form("d1", "d2", "d3")
	good := func(host string, yes bool) {
		t.Helper()
		if yes {
			w.write("good-"+host, "")
		} else if err := os.Remove(filepath.Join(w.dir, "good-"+host)); err != nil {
			t.Fatal(err)
		}
	}
	for _, h := range []string{"d1", "d2", "d3"} {
		good(h, true)
	}
	w.ctl("d1", "push", w.write("vip.conf", fmt.Sprintf(`vrrp_script web {
    @d1 script "/usr/bin/test -e %[1]s/good-d1"
    @d2 script "/usr/bin/test -e %[1]s/good-d2"
    @d3 script "/usr/bin/test -e %[1]s/good-d3"
    interval 1
}
vrrp_instance VI_1 {
    interface eth0
    virtual_router_id 51
    @d1 priority 150
    @d2 priority 100
    @d3 priority 50
    virtual_ipaddress {
        %[2]s
    }
    track_script {
        web
    }
}
`, w.dir, vip)))
	w.owned(20*time.Second, "d1", vip, "d1", "d2", "d3")

	// Each leader is restarted in order, one after the other.
	for range 3 {
		leader := w.status("d1").Leader
		w.end(leader, "clusterd", syscall.SIGTERM)
		w.clusterd(leader)
		w.ready("d1", "d1", "d2", "d3")
	}
	time.Sleep(4 * time.Second) // a refusal that goes on is told after three
	for _, h := range []string{"d1", "d2", "d3"} {
		if out := w.tryCtl(h, "status").out; strings.Contains(out, "rejecting messages") {
			t.Errorf("after a rolling restart:\n%s", out)
		}
	}

	w.owned(20*time.Second, "d1", vip, "d1", "d2", "d3")
	why := func(host, moved, because string) {
		t.Helper()
		w.eventually(10*time.Second, "why on "+host, func() string {
			if out := w.ctl(host, "why", "VI_1"); !strings.HasPrefix(out, "VI_1 moved from "+moved+" at ") ||
				!regexp.MustCompile("\nbecause     ("+because+")").MatchString(out) {
				return out
			}
			return ""
		})
	}
	// A fault of d1 and d2, one after the other; then all is repaired.
	good("d1", false)
	w.owned(10*time.Second, "d2", vip, "d1", "d2", "d3")
	why("d3", "d1 to d2", "d1: script web failed")
	good("d2", false)
	w.owned(10*time.Second, "d3", vip, "d1", "d2", "d3")
	good("d1", true)
	good("d2", true)
	w.owned(15*time.Second, "d1", vip, "d1", "d2", "d3")
	why("d3", "d3 to d1", "d1: script web recovered")

	// A frozen worker is replaced: nothing moves.
	pid := w.worker("d1", "vrrp", nil)
	if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	w.worker("d1", "vrrp", map[int]bool{pid: true})
	w.eventually(10*time.Second, "events tell of the worker", func() string {
		if out := w.ctl("d2", "events"); !strings.Contains(out, "worker.died") ||
			!strings.Contains(out, "the supervisor killed it because it was stopped") {
			return out
		}
		return ""
	})
	why("d2", "d3 to d1", "d1: script web recovered")

	// All of d1 is frozen.
	list, err := w.lab.Host("d1").Processes()
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range list {
		if err := syscall.Kill(p.PID, syscall.SIGSTOP); err != nil && !errors.Is(err, syscall.ESRCH) {
			t.Fatal(err)
		}
	}
	w.owned(15*time.Second, "d2", vip, "d2", "d3")
	// Which of the two comes first depends on whether d2 watches the new worker already.
	why("d3", "d1 to d2", "adverts from d1 stopped|d2: the owner's host has not answered pings")
}
