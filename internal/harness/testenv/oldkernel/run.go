package oldkernel

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"quorate/internal/harness/testenv"
)

// Simulated returns the kernel that this process runs on, or "" for the real one.
func Simulated() Kernel { return Kernel(os.Getenv(simulatedEnv)) }

// Run runs a test of the calling binary on the simulated kernel, and fails t unless it passes.
func (k Kernel) Run(t *testing.T, test string) {
	t.Helper()
	testenv.NeedRoot(t)
	argv := k.Argv("/proc/self/exe", "-test.v", "-test.timeout=2m",
		"-test.run=^"+strings.ReplaceAll(test, "/", "$/^")+"$")
	out, err := exec.CommandContext(t.Context(), argv[0], argv[1:]...).CombinedOutput()
	switch {
	case err == nil && strings.Contains(string(out), "--- SKIP: "):
		testenv.Missing(t, string(out))
	case err != nil || !strings.Contains(string(out), "--- PASS: "+test+" "):
		t.Errorf("%s on simulated Linux %s: %v\n%s", test, k, err, out)
	}
}
