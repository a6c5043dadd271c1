//go:build !race

// The race detector needs terabytes of address space.

package main

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"quorate/internal/harness/testenv"
)

// underLimit runs a shell command with an address space limit in KiB. Its standard output is discarded.
func underLimit(t *testing.T, limit int, line string) (status int, stderr string) {
	t.Helper()
	var errs strings.Builder
	cmd := exec.CommandContext(t.Context(), "sh", "-c", fmt.Sprintf("ulimit -v %d && %s", limit, line))
	cmd.Env, cmd.Stderr = append(os.Environ(), "QUORATE_SOCKET=none"), &errs
	if err := cmd.Run(); cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return cmd.ProcessState.ExitCode(), errs.String()
}

func TestAddressSpaceLimit(t *testing.T) {
	testenv.Heavy(t)
	withServices(t, 1)
	// The file is small, but its real servers take 700 MB.
	writeFiles(t, map[string]string{"wide.conf": "~SEQ(p,1,3) virtual_server 192.0.2.1 $p { include servers\n",
		"servers": "lb_algo rr\nprotocol TCP\n" + tinyServers(400_000) + "}\n"})
	const limit = 1_600_000
	for _, c := range []struct {
		line   string
		status int
		stderr string
	}{
		{"clusterctl check - <old.conf", 0, ""},
		{"clusterctl diff --exit-code old.conf /dev/fd/3 3<one.conf", 1, ""},
		{"clusterctl check missing", 2, "cannot read the configuration"},
		{"clusterctl diff old.conf wide.conf", 2, "limit of 1562 MiB allows (ulimit -v 1600000)\n  run the command with a higher"},
	} {
		status, stderr := underLimit(t, limit, c.line)
		if status != c.status || !strings.Contains(stderr, c.stderr) || strings.Count(stderr, "\n") > 2 {
			t.Errorf("%s: exit status %d, want %d and %q in:\n%.400s", c.line, status, c.status, c.stderr, stderr)
		}
	}
}

// diff refuses files that cannot fit before it parses them, so it does not reach the error in bad.conf.
func TestDiffRefusesEarly(t *testing.T) {
	testenv.Heavy(t)
	t.Chdir(t.TempDir())
	servers := tinyServers(1000)
	var many strings.Builder
	for port := range 1000 {
		fmt.Fprintf(&many, "virtual_server 192.0.2.1 %d {\n%s}\n", port+1, servers)
	}
	writeFiles(t, map[string]string{"bad.conf": "global_defs { }\n" + strings.Repeat("block {\n", 100),
		"large.conf": "include services\n", "services": many.String()})
	for _, line := range []string{"clusterctl diff bad.conf large.conf", "clusterctl diff --exit-code bad.conf large.conf"} {
		if status, stderr := underLimit(t, 2_000_000, line); status != 2 || !strings.Contains(stderr, "ulimit -v 2000000") {
			t.Errorf("%s: exit status %d\n%.400s", line, status, stderr)
		}
	}
}

func tinyServers(n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, "real_server 10.%d.%d.%d 80 { }\n", 1+i>>16, i>>8&255, i&255)
	}
	return b.String()
}

func TestLargestFileUnderLimit(t *testing.T) {
	testenv.Heavy(t)
	n := 100
	if testenv.Soak() {
		n = 55_000
	}
	withServices(t, n)
	for line, want := range map[string]int{"check --nodes d1,d2,d3 old.conf": 0, "fmt old.conf": 0, "render old.conf": 0,
		"render -o json old.conf": 0, "import d1=old.conf d2=one.conf": 0, "diff old.conf all.conf": 0,
		"diff --exit-code -o json old.conf one.conf": 1} {
		if status, stderr := underLimit(t, 2_000_000, "clusterctl "+line); status != want {
			t.Errorf("%s: exit status %d, want %d\n%.400s", line, status, want, stderr)
		}
	}
}

func TestFailedWriteLeavesNothing(t *testing.T) {
	withServices(t, 100)
	before, _ := os.ReadFile("old.conf")
	for _, line := range []string{"import d1=old.conf --out new.conf", "fmt -w old.conf"} {
		status, stderr := underLimit(t, 2_000_000, "ulimit -f 8 && clusterctl "+line)
		after, _ := os.ReadFile("old.conf")
		left, _ := os.ReadDir(".")
		if status == 0 || !strings.Contains(stderr, "file too large") || string(after) != string(before) || len(left) != 3 {
			t.Errorf("%s: exit status %d, left %v\n%s", line, status, left, stderr)
		}
	}
}
