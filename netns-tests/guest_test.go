package netnstests

import (
	"bytes"
	"context"
	"flag"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
	"quorate/sim/uml"
)

// guestEnv is set in a guest: there the kernel has IPVS.
const guestEnv = "QUORATE_TEST_GUEST"

// inGuest runs the calling test on a kernel that has IPVS, where no other test runs at the same
// time, and returns false, or returns true there. What takes long in a guest can be prepared here,
// whose variables of the environment the guest gets.
func inGuest(t *testing.T, prepare ...func() []string) bool {
	t.Helper()
	return inGuestOf(t, func(ctx context.Context, job uml.Job) (int, error) {
		g, err := lent.Get(ctx, 0)
		if err != nil {
			return -1, err
		}
		defer lent.Put(g)
		return g.Run(ctx, job)
	}, prepare...)
}

// inOwnGuest is inGuest for a test that needs a setting of the whole kernel. A shell script makes it
// first, in a guest that no other test gets.
func inOwnGuest(t *testing.T, script string) bool {
	t.Helper()
	return inGuestOf(t, func(ctx context.Context, job uml.Job) (int, error) {
		job.Argv = append([]string{"sh", "-ec", script + `; exec "$@"`, "sh"}, job.Argv...)
		job.MemoryMB = lent.MemoryMB
		return uml.Run(ctx, job)
	})
}

// guestRunner runs a job in some guest, and returns its exit status.
type guestRunner func(context.Context, uml.Job) (int, error)

func inGuestOf(t *testing.T, run guestRunner, prepare ...func() []string) bool {
	t.Helper()
	if os.Getenv(guestEnv) != "" {
		return true
	}
	t.Parallel()
	testenv.NeedUML(t)
	testenv.Need(t, "ipvsadm", "keepalived")
	env := []string{guestEnv + "=1"}
	for _, name := range []string{binEnv, testenv.SoakEnv, testenv.SoakPartsEnv} {
		env = append(env, name+"="+os.Getenv(name))
	}
	for _, p := range prepare {
		env = append(env, p()...)
	}
	limit := 10 * time.Minute
	if testenv.Soak() { // a part has fewer cases, but not shorter ones
		limit = 45 * time.Minute
	}
	occupy(t, busyGuest, estimate(t))
	var out bytes.Buffer
	stdout := io.Writer(&out)
	if os.Getenv(keepEnv) != "" { // show the output during the run
		stdout = io.MultiWriter(&out, t.Output())
	}
	argv := []string{testenv.GuestBinary(t), "-test.run=^" + strings.ReplaceAll(t.Name(), "/", "$/^") + "$",
		"-test.v", "-test.timeout=" + limit.String()}
	if f := flag.Lookup("rewrite"); f != nil && f.Value.String() == "true" { // golden files
		argv = append(argv, "-rewrite")
	}
	code, err := run(t.Context(), uml.Job{
		Argv: argv, Env: env, Timeout: limit + 10*time.Second, Stdout: stdout,
	})
	if err != nil {
		t.Fatalf("%v\n%s", err, out.String())
	}
	if os.Getenv(keepEnv) == "" {
		t.Logf("in the guest:\n%s", out.String())
	}
	// A test that does not exist there, or is skipped, ends with status 0 too.
	if code != 0 || !strings.Contains(out.String(), "--- PASS: "+t.Name()+" ") {
		t.Errorf("exit status %d", code)
	}
	return false
}
