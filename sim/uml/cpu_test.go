package uml

import (
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"testing"
)

// Each guest has one CPU, and no two share one while another is free.
func TestPinned(t *testing.T) {
	taken := map[int]bool{}
	for range runtime.NumCPU() {
		var out strings.Builder
		cmd := exec.Command("awk", "/^Cpus_allowed_list/ { printf $2 }", "/proc/self/status")
		cmd.Stdout = &out
		release, err := startPinned(cmd)
		t.Cleanup(release)
		if err == nil {
			err = cmd.Wait()
		}
		if err != nil {
			t.Fatal(err)
		}
		cpu, err := strconv.Atoi(out.String())
		if err != nil || taken[cpu] {
			t.Fatalf("it runs on CPUs %s, others on %v", out.String(), taken)
		}
		taken[cpu] = true
	}
}
