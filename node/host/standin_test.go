package host

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
	"quorate/node/host/hosttest"
	"quorate/node/host/notify"
)

// TestCrashLoop: the worker of the better director panics at every start. That is told once, with
// what it means; the other director takes the address over, and it goes where no worker lives. When
// the cause is gone the worker is started again, leaves the owner alone until it has lived for a
// while, and preempts then: each of the two became owner once more, and lost the address once.
func TestCrashLoop(t *testing.T) {
	if !hosttest.InNetns(t) {
		return
	}
	hosttest.Bridge(t)
	dir := t.TempDir()
	conf := func(name, priority string) string {
		path := filepath.Join(dir, name)
		hosttest.Must(t, os.WriteFile(path,
			[]byte("vrrp_instance VI_1 {\n interface eth0\n virtual_router_id 51\n priority "+priority+
				"\n version 3\n advert_int 0.2\n virtual_ipaddress {\n 10.9.0.100\n }\n}\n"), 0o600))
		return path
	}
	const vip = "10.9.0.100"
	crash := filepath.Join(dir, "crash")
	a := startInside(t, "--worker=parent", "crashing", "10.9.0.1/24", conf("a", "150"), dir, crash)
	hosttest.Eventually(t, 10*time.Second, func() bool { return a.holds(vip) }, a.log.String)
	b := startDirector(t, "b", "10.9.0.2/24", conf("b", "100"))
	why := func() string { return "a:\n" + a.log.String() + "\nb:\n" + b.log.String() }
	hosttest.Eventually(t, 10*time.Second, func() bool { return strings.Contains(b.log.String(), "BACKUP") }, why)

	// One death is nothing: the next worker is there before anybody notices.
	hosttest.Must(t, syscall.Kill(childOf(t, a.cmd.Process.Pid), syscall.SIGKILL))
	hosttest.Eventually(t, 10*time.Second, func() bool {
		return strings.Contains(a.log.String(), "the VIPs are still on this host")
	}, why)

	hosttest.Must(t, os.WriteFile(crash, nil, 0o600))
	hosttest.Must(t, syscall.Kill(childOf(t, a.cmd.Process.Pid), syscall.SIGKILL))
	hosttest.Eventually(t, 20*time.Second, func() bool { return b.holds(vip) && !a.holds(vip) }, why)
	hosttest.Eventually(t, 5*time.Second, func() bool {
		return strings.Contains(a.log.String(),
			"10.9.0.2 now owns VRID 51 on eth0. This host's vrrp worker is not running, so clusterd removed the VIPs from this host")
	}, why)
	hosttest.Must(t, os.Remove(crash))
	hosttest.Eventually(t, 40*time.Second, func() bool {
		return strings.Contains(a.log.String(), "vrrp.probation: the vrrp worker crashed repeatedly")
	}, why)
	lives := time.Now()
	hosttest.Eventually(t, 20*time.Second, func() bool { return a.holds(vip) && !b.holds(vip) }, why)
	if d := time.Since(lives); d < 2*time.Second {
		t.Errorf("preempted after %v, want the probation of 3 s\n%s", d, why())
	}
	hosttest.Eventually(t, 10*time.Second, func() bool {
		return strings.Contains(a.log.String(), "is stable again") && strings.Contains(a.log.String(),
			"to=MASTER reason=preempt")
	}, why)
	for words, want := range map[string]int{`msg="worker crashes repeatedly"`: 1,
		"to=MASTER reason=master-down": 1, "to=MASTER reason=startup": 1, "to=MASTER reason=preempt": 1,
		`msg="(VI_1) Entering BACKUP STATE (init)"`: 2} {
		if n := strings.Count(a.log.String(), words); n != want {
			t.Errorf("%s: %d times, want %d\n%s", words, n, want, why())
		}
	}
	if n := strings.Count(b.log.String(), "Entering MASTER STATE"); n != 1 {
		t.Errorf("b became owner %d times\n%s", n, why())
	}
	hosttest.Must(t, a.cmd.Process.Signal(syscall.SIGTERM))
	_ = a.cmd.Wait()
	if a.holds(vip) {
		t.Errorf("the address is still there\n%s", why())
	}
}

// TestAHAfterKill: a keepalived as BACKUP accepts the sequence numbers of the worker that is
// started after a kill. It would refuse lower ones, and take over after 3.6 s.
func TestAHAfterKill(t *testing.T) {
	testenv.Need(t, "keepalived")
	if !hosttest.InNetns(t) {
		return
	}
	hosttest.Bridge(t)
	dir := t.TempDir()
	conf := func(priority string) string {
		path := filepath.Join(dir, priority)
		hosttest.Must(t, os.WriteFile(path,
			[]byte("vrrp_instance VI_1 {\n interface eth0\n virtual_router_id 51\n priority "+priority+
				"\n authentication {\n auth_type AH\n auth_pass secret\n }\n virtual_ipaddress {\n 10.9.0.100\n }\n}\n"),
			0o600))
		return path
	}
	ours := startInside(t, "--worker=parent", "crashing", "10.9.0.1/24", conf("150"), dir,
		filepath.Join(dir, "crash"))
	hosttest.Eventually(t, 10*time.Second, func() bool { return ours.holds("10.9.0.100") }, ours.log.String)
	theirs := startKeepalived(t, "10.9.0.2/24", conf("100")) // only now, or it could win the first election
	why := func() string { return "ours:\n" + ours.log.String() + "\nkeepalived:\n" + theirs.log.String() }
	theirs.awaitBackup(t)
	time.Sleep(2200 * time.Millisecond) // it has heard more than one number
	hosttest.Must(t, syscall.Kill(childOf(t, ours.cmd.Process.Pid), syscall.SIGKILL))
	hosttest.Eventually(t, 10*time.Second, func() bool {
		return strings.Contains(ours.log.String(), "the VIPs are still on this host")
	}, why)
	time.Sleep(4 * time.Second) // longer than it waits for an advert
	if log := theirs.log.String(); strings.Contains(log, "IPSEC") || strings.Contains(log, "MASTER") ||
		!ours.holds("10.9.0.100") {
		t.Error(why())
	}
}

// TestNotifyAfterKill: a worker that is killed takes its notify scripts with it. The next one goes
// on as owner and runs again what had not ended, and nothing else.
func TestNotifyAfterKill(t *testing.T) {
	if !hosttest.InNetns(t) {
		return
	}
	hosttest.Bridge(t)
	dir := t.TempDir()
	conf, told := filepath.Join(dir, "conf"), filepath.Join(dir, "told")
	script := filepath.Join(dir, "notify")
	hosttest.Must(t, os.WriteFile(script, []byte("#!/bin/sh\necho start $* >>"+told+"\nwhile [ -e "+dir+
		"/hold ]; do sleep 0.1; done\necho end $* >>"+told+"\n"), 0o700))
	hosttest.Must(t, os.WriteFile(conf,
		[]byte("vrrp_instance VI_1 {\n interface eth0\n virtual_router_id 51\n version 3\n advert_int 1\n notify_master \""+script+
			" one\"\n virtual_ipaddress {\n 10.9.0.100\n }\n}\n"), 0o600))
	hosttest.Must(t, os.WriteFile(filepath.Join(dir, "hold"), nil, 0o600))
	d := startInside(t, "--worker=parent", "crashing", "10.9.0.1/24", conf, dir, filepath.Join(dir, "crash"))
	why := func() string {
		return hosttest.ReadAll(told) + hosttest.ReadAll(notify.UnfinishedPath(dir)) + d.log.String()
	}
	hosttest.Eventually(t, 10*time.Second, func() bool {
		return hosttest.ReadAll(told) == "start one\n" &&
			strings.Contains(hosttest.ReadAll(notify.UnfinishedPath(dir)),
				"INSTANCE VI_1")
	}, why)
	hosttest.Must(t, syscall.Kill(childOf(t, d.cmd.Process.Pid), syscall.SIGKILL))
	hosttest.Eventually(t, 10*time.Second,
		func() bool { return hosttest.ReadAll(told) == "start one\nstart one\n" }, why)
	hosttest.Must(t, os.Remove(filepath.Join(dir, "hold")))
	hosttest.Eventually(t, 10*time.Second, func() bool {
		return hosttest.ReadAll(told) == "start one\nstart one\nend one\n" &&
			!strings.Contains(hosttest.ReadAll(notify.UnfinishedPath(dir)), "VI_1")
	}, why)
	hosttest.Must(t, syscall.Kill(childOf(t, d.cmd.Process.Pid), syscall.SIGKILL))
	hosttest.Eventually(t, 10*time.Second, func() bool {
		return strings.Count(d.log.String(), "the VIPs are still on this host") == 2
	}, why)
	hosttest.Must(t, d.cmd.Process.Signal(syscall.SIGTERM))
	_ = d.cmd.Wait()
	if hosttest.ReadAll(told) != "start one\nstart one\nend one\n" {
		t.Errorf("told again\n%s", why())
	}
}
