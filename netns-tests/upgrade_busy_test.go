package netnstests

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// An upgrade of the owner moves no VIP, although other programs leave each process a twelfth of a CPU. The timers are
// those of examples/nginx.conf.
func TestUpgradeOnBusyHost(t *testing.T) {
	w := newWorld(t, "d1", "d2")
	w.formServing(w.write("fast.conf", fmt.Sprintf(`vrrp_instance WEB {
    interface eth0
    virtual_router_id 52
    priority 200
    version 3
    advert_int 0.2
    virtual_ipaddress { %s/24 }
}
`, vip)), "d1", "d2")
	w.owned(15*time.Second, "d1", vip, "d1", "d2")
	start := time.Now()
	for range 12 * runtime.NumCPU() {
		busy := exec.CommandContext(w.ctx, "timeout", "-s", "KILL", "120", "sh", "-c", "while :; do :; done")
		busy.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // the kernel may divide the CPUs among sessions
		busy.Cancel = func() error { return syscall.Kill(-busy.Process.Pid, syscall.SIGKILL) }
		w.check(busy.Start())
		t.Cleanup(func() { _, _ = busy.Cancel(), busy.Wait() })
	}
	for range 4 {
		out, err := w.lab.Host("d1").Command(w.ctx, program(t, "clusterd"), "--upgrade", "--run-dir",
			w.runDir("d1")).CombinedOutput()
		if err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		w.steady(time.Second, "d1", vip, "d1", "d2")
	}
	adverts, _ := w.traffic()
	for _, a := range adverts {
		if a.at.After(start) && a.mac != w.mac("d1") {
			t.Fatalf("%s advertised %s after the first upgrade began", a.mac, a.at.Sub(start))
		}
	}
	const vrrp = "clusterd: vrrp"
	if got, want := w.priorities("d1"), []string{vrrp + " 0", vrrp + " 10"}; !slices.Equal(got, want) {
		t.Errorf("the real-time priorities are %q, want %q: only the thread that starts scripts has none", got, want)
	}
}

// priorities returns "PROGRAM PRIORITY" for the threads of those programs of a host that have a real-time thread.
func (w *world) priorities(host string) (all []string) {
	w.Helper()
	processes, err := w.lab.Host(host).Processes()
	w.check(err)
	for _, p := range processes {
		var own []string
		realTime := false
		tasks, _ := os.ReadDir(fmt.Sprintf("/proc/%d/task", p.PID)) // it may have ended
		for _, task := range tasks {
			tid, _ := strconv.Atoi(task.Name())
			if attr, err := unix.SchedGetAttr(tid, 0); err == nil {
				own, realTime = append(own, fmt.Sprint(p.Args[0], " ", attr.Priority)), realTime || attr.Priority > 0
			}
		}
		if realTime {
			all = append(all, own...)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}
