package netnstests

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorate/internal/harness/poll"
	"quorate/ipvs/kernel"
	"quorate/sim/uml"
)

// bestLevel names the guest where the demo needs one, so that a busy machine cannot lower the tested level.
func bestLevel() string {
	if ipvs, err := kernel.OpenNetlink(); err == nil {
		_ = ipvs.Close()
	} else if uml.Available() == nil {
		return "uml"
	}
	return "auto"
}

// The main job, as make demo runs it, at the best level of this machine, and at the one that works
// on every Linux with a fault that costs requests: exit status 0, a report, and the capture it
// names.
func TestDemo(t *testing.T) {
	t.Parallel()
	needLab(t)
	for name, args := range map[string][]string{
		"best":  {"demo", "--level", bestLevel()},
		"vip":   {"demo", "--level", "vip", "--fault", "cable"},
		"route": {"demo", "--level", "vip", "--fault", "route"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			occupy(t, map[string]demand{"best": foreignGuest, "vip": inNamespaces, "route": inNamespaces}[name], estimate(t))
			keep := t.TempDir()
			out, err := exec.CommandContext(t.Context(), program(t, "clusterctl"),
				append(args, "--keep", keep)...).CombinedOutput()
			t.Logf("clusterctl %v\n%s", args, out)
			if err != nil {
				t.Fatal(err)
			}
			pcap := filepath.Join(keep, "lan.pcapng")
			from, to := "d1", "d2"
			for _, want := range []string{"result     ok", "capture    " + pcap, to + ": kernel has 192.168.2.240",
				fmt.Sprintf("owner      %s -> %s   (clusterctl status on %[2]s: owner %[2]s, ", from, to)} {
				if !strings.Contains(string(out), want) {
					t.Errorf("no %q in the report", want)
				}
			}
			if info, err := os.Stat(pcap); err != nil || info.Size() < 10000 {
				t.Errorf("capture: %v, %v", info, err)
			}
			if name == "best" && !strings.Contains(string(out), "d1: power lost") {
				t.Error("the default fault is not power loss")
			}
			if name != "best" && !strings.Contains(string(out), "client: sent the first request that was lost") {
				t.Error("the owner was cut off from the client and the report knows of no lost request")
			}
		})
	}
}

// An ordinary user sees drain_connections work. That includes kernels that let no nftables rule change a
// packet in a user namespace.
func TestDemoDrains(t *testing.T) {
	t.Parallel()
	needLab(t)
	occupy(t, inNamespaces, 35*time.Second)
	keep, err := os.MkdirTemp("/tmp", "quorate-drains-") // the user cannot enter t.TempDir
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(keep) })
	if err := os.Chmod(keep, 0o777); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), program(t, "clusterctl"), "demo", "--level", "vip", "--keep", keep)
	cmd.Dir, cmd.Env, cmd.SysProcAttr = "/", []string{"PATH=/usr/bin:/bin"}, ordinaryUser(t)
	out, err := cmd.CombinedOutput()
	want := regexp.MustCompile(`(?s)clusterctl drain d1.*d1 is finishing [1-9]` +
		`.*d1 has no connection to WEB left` +
		`.*during the drain were served by [^\n]*d2 [1-9].*d1 is powered off.*d1 loses power` +
		`.*undrained: 0 broken connections among 8 downloads.*d1 finished [1-8] downloads after the VIP had left`)
	if err != nil || !want.Match(out) {
		t.Errorf("%v; want %s in:\n%s", err, want, out)
	}
}

// The lab with a shell takes what the manual says, and ends as the shell does.
func TestDemoShell(t *testing.T) {
	t.Parallel()
	needLab(t)
	occupy(t, inNamespaces, 5*time.Second)
	cmd := exec.CommandContext(t.Context(), program(t, "clusterctl"), "demo", "--shell", "--level", "vip")
	cmd.Stdin = strings.NewReader(`
clusterctl init --name d1 --address 192.168.2.210 >made
systemctl enable --now clusterd
grep -o 'quorate1.*' made | d2 clusterctl join --name d2 --address 192.168.2.211
d2 systemctl enable --now clusterd
clusterctl push examples/vip-only.conf
clusterctl wait --for=healthy --timeout 20s
clusterctl wait --for=vip=192.168.2.240=d1 --timeout 20s
client curl -s 192.168.2.240
exit 3
`)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != 3 || !strings.Contains(string(out), "\nd1\n") {
		t.Errorf("%v\n%s", err, out)
	}
}

// A demo that is interrupted takes everything down at once: no process, no file.
func TestDemoInterrupted(t *testing.T) {
	t.Parallel()
	needLab(t)
	levels := []string{"vip"}
	if uml.Available() == nil {
		levels = append(levels, "uml")
	}
	for _, level := range levels {
		t.Run(level, func(t *testing.T) {
			t.Parallel()
			occupy(t, map[string]demand{"uml": foreignGuest, "vip": inNamespaces}[level], 5*time.Second)
			// Every process of the demo has one of these directories in its command line.
			tmp, bin := t.TempDir(), t.TempDir()
			for _, name := range []string{"clusterd", "clusterctl", "clusterlab", "clusterbgp"} {
				if err := os.WriteFile(filepath.Join(bin, name), readFile(t, program(t, name)),
					0o755); err != nil {
					t.Fatal(err)
				}
			}
			var out bytes.Buffer
			cmd := exec.Command(filepath.Join(bin, "clusterctl"), "demo", "--level", level)
			cmd.Env = append(os.Environ(), "TMPDIR="+tmp)
			cmd.Stdout, cmd.Stderr = &out, &out
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			time.Sleep(4 * time.Second) // in the midst of it: the cluster is being formed, or VRRP elects
			if len(running(t, tmp, bin)) == 0 {
				t.Errorf("nothing runs after 4 s:\n%s", out.String())
			}
			if err := cmd.Process.Signal(syscall.SIGINT); err != nil {
				t.Fatal(err)
			}
			poll.Returns(t, "the demo", func() { _ = cmd.Wait() })
			// A demo that ignored the signal would go on to its fault, or be killed after 15 s.
			if code := cmd.ProcessState.ExitCode(); code != 130 || strings.Contains(out.String(), "loses power") {
				t.Errorf("exit status %d, want 130 before the fault:\n%s", code, out.String())
			}
			if left := running(t, tmp, bin); len(left) > 0 {
				t.Errorf("still running: %q", left)
			}
			if left, err := os.ReadDir(tmp); err != nil || len(left) > 0 {
				t.Errorf("left behind: %v, %v", left, err)
			}
		})
	}
}

// running returns the command lines of live processes that mention one of the words.
func running(t *testing.T, words ...string) (out []string) {
	t.Helper()
	files, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		b, _ := os.ReadFile(f) // it may have ended
		line := strings.ReplaceAll(string(b), "\x00", " ")
		for _, w := range words {
			if strings.Contains(line, w) {
				out = append(out, line)
				break
			}
		}
	}
	return out
}
