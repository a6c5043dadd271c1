package host

import (
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netns"

	"quorate/internal/harness/testenv"
	"quorate/internal/harness/testenv/oldkernel"
	"quorate/node/host/hosttest"
	"quorate/node/host/internal/nft"
)

// startConfined starts a program like startKeepalived, after a shell command in a mount namespace of its own.
func startConfined(t *testing.T, address, setup string, argv ...string) *director {
	t.Helper()
	unshare, _ := testenv.Find("unshare")
	return startInside(t, append([]string{"--worker=c", "exec", address,
		unshare, "--mount", "sh", "-ec", setup + `; exec "$@"`, "sh"}, argv...)...)
}

// directorArgv is the command line of a director for startConfined.
func directorArgv(t *testing.T, address, conf string, runDir ...string) []string {
	t.Helper()
	self, err := os.Executable()
	hosttest.Must(t, err)
	return append([]string{self, "--worker=d", "director", address, conf}, runDir...)
}

// shellIn runs a command in a network namespace, with the test's own mounts.
func shellIn(t *testing.T, ns netns.NsHandle, command string) string {
	t.Helper()
	out, err := exec.Command("nsenter", fmt.Sprintf("--net=/proc/%d/fd/%d", os.Getpid(), ns), "sh", "-ec",
		command).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", command, err, out)
	}
	return strings.TrimSpace(string(out))
}

func (d *director) shell(t *testing.T, command string) string {
	t.Helper()
	return shellIn(t, d.namespace(t), command)
}

// inQemu reports whether the test runs in a guest of scripts/qemu-test, whose kernel has modules.
func inQemu() bool {
	_, err := os.Stat("/modules/order")
	return err == nil && os.Getenv("QUORATE_TEST_QEMU") != ""
}

// withoutFenceModules makes the modules for DNAT unavailable to a command line, until install is called.
func withoutFenceModules(t *testing.T, argv []string) (wrapped []string, install func()) {
	t.Helper()
	if inQemu() {
		hosttest.Must(t, os.Rename("/lib/modules", "/lib/hidden"))
		return argv, func() { hosttest.Must(t, os.Rename("/lib/hidden", "/lib/modules")) }
	}
	installed := filepath.Join(t.TempDir(), "installed")
	simulated := oldkernel.NoFib.Argv(argv[0], argv[1:]...)
	simulated[0] = argv[0]
	return append([]string{"env", oldkernel.FibEnv + "=" + installed}, simulated...),
		func() { hosttest.Must(t, os.WriteFile(installed, nil, 0o600)) }
}

// TestFenceStopsLateDNAT: nobody runs modprobe or restarts the daemon, which is confined as by its unit's
// ProtectKernelModules. The fence stops a DNAT rule that appears later, also if the kernel's modules were
// missing at first. Until that rule, the host tracks no connection. scripts/qemu-test has real modules.
func TestFenceStopsLateDNAT(t *testing.T) {
	t.Parallel()
	for _, modules := range []string{"on disk", "installed later"} {
		t.Run(modules, func(t *testing.T) {
			testenv.Need(t, "nft", "unshare", "setpriv")
			inNetns := hosttest.InNetns
			if inQemu() {
				inNetns = hosttest.AloneInNetns // all namespaces share the modules
			}
			if inNetns(t) {
				fenceStopsLateDNAT(t, modules == "installed later")
			}
		})
	}
}

func fenceStopsLateDNAT(t *testing.T, late bool) {
	if inQemu() {
		hosttest.Eventually(t, 10*time.Second, func() bool {
			_ = exec.Command("rmmod", "nft_fib_inet").Run() // an earlier test's tables may still use them
			_ = exec.Command("rmmod", "nft_ct").Run()
			loaded := hosttest.ReadAll("/proc/modules")
			return !strings.Contains(loaded, "nft_fib_inet ") && !strings.Contains(loaded, "nft_ct ")
		}, func() string { return hosttest.ReadAll("/proc/modules") })
	}
	br, vip, dir := hosttest.Bridge(t), netip.MustParseAddr("10.9.0.100"), t.TempDir()
	hosttest.AddIP(t, br, "10.9.0.9/24")
	const address = "10.9.0.1/24"
	argv, install := directorArgv(t, address, fenceConf(t, dir, 150)), func() {}
	if late {
		argv, install = withoutFenceModules(t, argv)
	}
	setpriv, _ := testenv.Find("setpriv") // the shell of a guest has a lesser one
	a := startConfined(t, address, "[ ! -d /lib/modules ] || mount -t tmpfs none /lib/modules",
		append([]string{setpriv, "--bounding-set", "-sys_module"}, argv...)...)
	ns := a.namespace(t)
	a.awaitSet(t, ns, "inet", "held4")
	why := func() string {
		rules, _ := nftIn(ns, "list", "table", "inet", nft.FenceTable)
		return a.log.String() + rules
	}
	const lacks = "cannot stop traffic that DNAT redirects"
	if late {
		a.awaitLog(t, lacks)
		install()
		hosttest.Eventually(t, 30*time.Second, func() bool {
			return strings.Contains(a.log.String(), "error cleared: fence for DNAT traffic")
		}, why)
	} else if strings.Contains(a.log.String(), lacks) {
		t.Fatal(why())
	}

	s := ask(t, vip, a.mac(t))
	awaitAnswers(t, s, why)
	s.Close()
	if n := a.shell(t, "cat /proc/sys/net/netfilter/nf_conntrack_count"); n != "0" {
		t.Errorf("the host tracks %s connections, although it has no firewall", n)
	}
	if out, err := nftIn(ns, "table ip nat { chain pre { type nat hook prerouting priority -100; "+
		"ip daddr 10.9.0.100 dnat to 10.9.0.1; }; }"); err != nil {
		t.Fatal(out)
	}
	mac := a.mac(t)
	hosttest.Must(t, a.cmd.Process.Kill())
	s = ask(t, vip, mac)
	time.Sleep(time.Second) // longer than a heartbeat lasts
	awaitAnswers(t, s, why)
	s.Close()
	b := startDirector(t, "b", "10.9.0.2/24", fenceConf(t, dir, 100))
	a.awaitSet(t, ns, "inet", "lost4")
	b.unplug(t)
	time.Sleep(300 * time.Millisecond) // for answers that are on their way
	s = ask(t, vip, mac)
	time.Sleep(500 * time.Millisecond)
	if n := len(s.Since(time.Time{})); n > 0 {
		t.Fatalf("%d answers after the successor's announcement\n%s", n, why())
	}
}
