package netnstests

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"quorate/internal/testenv"
	"quorate/sim/netns"
	"quorate/sim/uml"
)

// binEnv carries the directory of the built programs into the namespaces and into guests.
const binEnv = "QUORATE_TEST_BIN"

// blocked is why this host allows no lab; set before the tests run, nil usually.
var blocked error

// lent are the guests of scenarios, which play one after another in them.
var lent uml.Pool

// Most tests are parallel, and start when the queue admits them (queue_test.go).
func TestMain(m *testing.M) {
	if asWorker() {
		os.Exit(intrude())
	}
	flag.Parse()
	if f := flag.Lookup("test.parallel"); f.Value.String() == f.DefValue {
		_ = f.Value.Set("1000") // the queue is the limit
	}
	os.Exit(run(m))
}

func run(m *testing.M) int {
	if testing.Short() { // every test that needs a lab or a program skips
		return m.Run()
	}
	var env []string
	if os.Getenv(binEnv) == "" { // outermost: build before the network is gone
		dir, err := os.MkdirTemp("", "netns-tests-bin")
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		defer func() { _ = os.RemoveAll(dir) }()
		// Everybody may run them: guests and ordinary users do.
		if err := os.Chmod(dir, 0o755); err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		env = append(env, binEnv+"="+dir)
		more, err := buildPrograms(dir)
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		env = append(env, more...)
	}
	inside, status, err := netns.Enter(context.Background(), netns.EnterOptions{Env: env})
	var refused *netns.BlockedError
	switch {
	case errors.As(err, &refused):
		blocked = err
	case err != nil:
		fmt.Fprintln(os.Stderr, err)
		return 1
	case !inside:
		return status
	}
	if err := addUser(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer lent.Close()
	tests.setLimits(max(1, *maxLabs/4), *maxLabs)
	go tests.run()
	if testing.Verbose() && os.Getenv(guestEnv) == "" && os.Getenv("QUORATE_TEST_QEMU") == "" {
		defer tests.report()
	}
	return m.Run()
}

// buildPrograms builds the programs of this tree into dir, and beside them the releases that the
// selected tests need. It returns additions to the environment.
func buildPrograms(dir string) (env []string, err error) {
	var releases sync.WaitGroup
	releases.Go(func() {
		if selected("TestUpgradeFromRelease") {
			for _, release := range []string{olderRules, lastRelease} {
				if err := buildRelease(filepath.Join(dir, release), release); err != nil {
					env = append(env, noReleaseEnv+"="+err.Error())
				}
			}
		}
		env = append(env, buildFirstRelease(dir)...)
	})
	build := exec.Command("go", "build", "-ldflags=-w", "-o", dir+"/", "quorate/cmd/clusterd",
		"quorate/cmd/clusterctl", "quorate/cmd/clusterlab", "quorate/cmd/clusterbgp")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	out, err := build.CombinedOutput()
	releases.Wait()
	if err != nil {
		return nil, fmt.Errorf("go build: %w\n%s", err, out)
	}
	return env, nil
}

// clusterUser is whom cluster workers run as, where the tests are root.
const clusterUser = "quorate"

// addUser makes that user, in here only: other files lie over those of the host.
func addUser() error {
	if _, err := user.Lookup(clusterUser); err == nil {
		return nil
	}
	for path, line := range map[string]string{"/etc/passwd": clusterUser +
		":x:64777:64777::/nonexistent:/usr/sbin/nologin\n",
		"/etc/group": clusterUser + ":x:64777:\n"} {
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		over := filepath.Join(netns.Scratch, filepath.Base(path))
		if err := os.WriteFile(over, append(text, line...), 0o644); err != nil {
			return err
		}
		if err := unix.Mount(over, path, "", unix.MS_BIND, ""); err != nil {
			return fmt.Errorf("put %s over %s: %w", over, path, err)
		}
	}
	return nil
}

// needLab skips the test where no lab can be opened.
func needLab(t testing.TB) {
	t.Helper()
	testenv.Slow(t)
	if blocked != nil {
		testenv.Missing(t, blocked.Error())
	}
}

// program returns the path of clusterd or clusterctl, built from this tree.
func program(t testing.TB, name string) string {
	t.Helper()
	testenv.Slow(t)
	return filepath.Join(os.Getenv(binEnv), name)
}
