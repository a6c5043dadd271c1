package netnstests

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
)

// starvedKernel stands in for linux.uml. A guest is pinned to one CPU, so its four processes wait three
// times as long as they run, on any machine. It never starts the demo.
const starvedKernel = `for i in 1 2 3 4; do timeout --foreground 30 nice sh -c 'while :; do :; done' & done; wait`

// bootedKernel begins a stand-in for linux.uml that got as far as its first process.
const bootedKernel = `for arg; do case $arg in QUORATE_DIR=*) : >"${arg#*=}/booted";; esac; done; `

// demoWithKernel prepares "clusterctl demo" with a shell script as the guest's kernel. It runs in a user
// namespace, where the host's IPVS is out of reach.
func demoWithKernel(t *testing.T, estimate time.Duration, kernel string, args ...string) *exec.Cmd {
	t.Parallel()
	needLab(t)
	testenv.NeedUML(t)
	occupy(t, inNamespaces, estimate)
	bin := t.TempDir()
	if err := os.WriteFile(filepath.Join(bin, "linux.uml"), []byte("#!/bin/sh\n"+kernel+"\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), program(t, "clusterctl"),
		append([]string{"demo", "--keep", t.TempDir()}, args...)...)
	cmd.Env = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"))
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWUSER,
		UidMappings: []syscall.SysProcIDMap{{HostID: os.Geteuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{HostID: os.Getegid(), Size: 1}},
	}
	return cmd
}

func TestDemoLeavesSlowGuest(t *testing.T) {
	out, err := demoWithKernel(t, 30*time.Second, starvedKernel).CombinedOutput()
	want := regexp.MustCompile(`(?s)This machine is too busy: .*loses power.*\nlevel      vip \([^\n]*uml too slow: ` +
		`.*\nresult     ok`)
	if err != nil || !want.Match(out) {
		t.Errorf("%v; want %s in:\n%s", err, want, out)
	}
}

// panickingKernel stands in for a linux.uml that cannot run processes on the host's CPU.
const panickingKernel = `echo 'Kernel panic - not syncing: ptrace set fp regs failed'; exit 134`

func TestDemoLeavesGuestThatDoesNotBoot(t *testing.T) {
	out, err := demoWithKernel(t, 20*time.Second, panickingKernel).CombinedOutput()
	want := regexp.MustCompile(`(?s)did not boot.*Kernel panic.*\nlevel      vip \([^\n]*uml did not start.*\nresult     ok`)
	if err != nil || !want.Match(out) || strings.Contains(string(out), "--level uml") {
		t.Errorf("%v; want %s, and no flag that was not given, in:\n%s", err, want, out)
	}
}

func TestDemoFailsWithoutRequestedGuest(t *testing.T) {
	out, err := demoWithKernel(t, time.Second, panickingKernel, "--level", "uml").CombinedOutput()
	want := regexp.MustCompile(`--level uml: .*did not boot.*Kernel panic.*\n$`)
	if err == nil || !want.Match(out) {
		t.Errorf("%v; want a failure and %s in:\n%s", err, want, out)
	}
}

func TestDemoKeepsExplicitLevel(t *testing.T) {
	// The guest outlasts the warning, and then fails.
	warned := filepath.Join(t.TempDir(), "warned")
	kernel := bootedKernel + "(" + starvedKernel + ") &\nwhile kill -0 $! && [ ! -e '" + warned + "' ]; do sleep 0.1; done"
	cmd := demoWithKernel(t, 5*time.Second, kernel, "--level", "uml")
	pipe, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	for lines := bufio.NewScanner(pipe); lines.Scan(); {
		out.WriteString(lines.Text() + "\n")
		if strings.HasPrefix(lines.Text(), "warning:") {
			if err := os.WriteFile(warned, nil, 0o600); err != nil {
				t.Error(err)
			}
		}
	}
	want := regexp.MustCompile(`(?s)^warning: this machine is too busy: .*the guest exited before`)
	if err := cmd.Wait(); err == nil || !want.MatchString(out.String()) {
		t.Errorf("%v; want a failure and %s in:\n%s", err, want, &out)
	}
}

// A guest that fails with enough CPU time fails the demo.
func TestDemoFailsWithItsGuest(t *testing.T) {
	cmd := demoWithKernel(t, time.Second, `for arg; do case $arg in QUORATE_DIR=*) echo 7 >"${arg#*=}/status";; esac; done`)
	if out, err := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != 7 || len(out) > 0 {
		t.Errorf("%v; want exit status 7 and no other level:\n%s", err, out)
	}
}
