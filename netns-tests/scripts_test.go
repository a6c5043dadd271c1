package netnstests

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// script writes an executable shell script and returns its path.
func (w *world) script(name, text string) string {
	w.Helper()
	path := w.write(name, "#!/bin/sh\ncd "+w.dir+"\n"+text+"\n")
	if err := os.Chmod(path, 0o755); err != nil {
		w.Fatal(err)
	}
	return path
}

// endAll signals every process of a host whose command line contains a word, as pkill -f would,
// and waits until none is left.
func (w *world) endAll(host, word string, sig syscall.Signal) {
	w.Helper()
	w.eventually(15*time.Second, word+" ends on "+host, func() (left string) {
		list, err := w.lab.Host(host).Processes()
		if err != nil {
			return err.Error()
		}
		for _, p := range list {
			if line := strings.Join(p.Args, " "); strings.Contains(line, word) {
				_ = syscall.Kill(p.PID, sig)
				left = line
			}
		}
		return left
	})
}

// A program that a script starts in the background keeps running and printing after the script
// ends, and after clusterd and the script service are stopped or killed.
func TestBackgroundPrograms(t *testing.T) {
	t.Parallel()
	for _, service := range []bool{false, true} {
		t.Run(fmt.Sprint("service=", service), func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, "d1")
			start := w.script("start", `mkdir $1.lock 2>/dev/null || exit 0
nohup sh -ec "while sleep 0.1; do head -c 100000 /dev/zero; echo x >&2; echo >>$1.beats; done" &`)
			var started []string
			stillRun := func(when string) {
				t.Helper()
				for _, name := range started {
					beats := func() int {
						b, _ := os.ReadFile(filepath.Join(w.dir, name+".beats"))
						return len(b)
					}
					want := beats() + 5
					w.eventually(5*time.Second, "the program of "+name+" runs "+when, func() string {
						if beats() < want {
							return "it does not"
						}
						return ""
					})
				}
			}
			for _, sig := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
				conf := w.write("k.conf", fmt.Sprintf(`vrrp_script chk {
    script "%[1]s track%[2]d"
}
vrrp_instance VI_1 {
    interface eth0
    virtual_router_id 51
    priority 255
    track_script { chk }
    notify_master "%[1]s notify%[2]d"
    virtual_ipaddress { %[3]v }
}
virtual_server %[3]v 80 {
    delay_loop 1
    real_server 192.168.2.221 80 {
        MISC_CHECK {
            misc_path "%[1]s misc%[2]d"
        }
    }
}
`, start, sig, vip))
				args := []string{program(w, "clusterd"), "-n", "-f", conf, "--run-dir", w.runDir("d1")}
				if service {
					socket := filepath.Join(w.dir, fmt.Sprintf("scripts%d", sig))
					w.start("d1", args[0], "--serve-scripts", socket, "--state-dir", w.stateDir("d1"))
					w.eventually(5*time.Second, "the script service listens", func() string {
						if _, err := os.Stat(socket); err != nil {
							return err.Error()
						}
						return ""
					})
					args = append([]string{"QUORATE_SCRIPTS=" + socket}, args...)
				}
				w.start("d1", "/usr/bin/env", args...)
				for _, kind := range []string{"track", "notify", "misc"} {
					started = append(started, fmt.Sprintf("%s%d", kind, sig))
				}
				stillRun("after its script")
				if service && strings.Contains(w.logOf("d1"), "inside clusterd's sandbox") {
					t.Error("the script service did not run the scripts")
				}
				w.endAll("d1", "clusterd", sig)
				stillRun("after signal " + sig.String())
			}
			w.endAll("d1", ".beats", syscall.SIGKILL)
		})
	}
}

// A notify script may take more than half a minute. It is reported, and later transitions do not
// wait for it. notify_script_timeout sets a limit.
func TestSlowNotifyScript(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "d1")
	w.form("d1")
	conf := func(global, instance string) string {
		return w.write("k.conf", fmt.Sprintf(`global_defs {
    %s
}
vrrp_instance %s {
    interface eth0
    virtual_router_id 5%d
    notify_master %s
    notify_fault %s
    virtual_ipaddress { %v }
}
`, global, instance, len(instance), filepath.Join(w.dir, "promote"), filepath.Join(w.dir, "fault"), vip))
	}
	w.script("promote", "sleep 33; echo promoted")
	w.script("fault", "echo demoted")
	shows := func(limit time.Duration, command, text string, want bool) {
		t.Helper()
		w.eventually(limit, fmt.Sprintf("%s shows %q: %v", command, text, want), func() string {
			if r := w.tryCtl("d1", command); r.out == "" || strings.Contains(r.out, text) != want {
				time.Sleep(200 * time.Millisecond)
				return r.String()
			}
			return ""
		})
	}
	const slow = "the notify script for MASTER has been running for more than 10s"
	w.ctl("d1", "push", conf("", "VI_1"))
	shows(20*time.Second, "status", slow, true)
	shows(time.Second, "events", "notify.slow", true)
	if st := w.status("d1"); !strings.EqualFold(st.Verdict, "healthy") {
		t.Errorf("verdict %s with a slow script", st.Verdict)
	}
	if err := w.lab.Host("d1").Link(false); err != nil {
		t.Fatal(err)
	}
	shows(3*time.Second, "events", "fault: exit 0", true)
	shows(30*time.Second, "events", "promote: exit 0", true)
	shows(5*time.Second, "status", slow, false)

	if err := w.lab.Host("d1").Link(true); err != nil {
		t.Fatal(err)
	}
	w.ctl("d1", "push", conf("notify_script_timeout 1", "VI_NEW"))
	shows(10*time.Second, "status", "killed after notify_script_timeout (1s)", true)
}
