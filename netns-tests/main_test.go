package netnstests

import (
	"flag"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"quorate/internal/harness/lab"
	"quorate/internal/harness/testenv"
	"quorate/sim/netns"
	"quorate/sim/uml"
)

// binEnv carries the directory of the built programs into the namespaces and into guests.
const binEnv = lab.BinEnv

// blocked is why this host allows no lab; set before the tests run, nil usually.
var blocked error

// lent are the guests, which run one test after another. The ECMP labs need this much memory; the host
// provides only what is used.
var lent = uml.Pool{MemoryMB: 1536}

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
	if testenv.SkipsSlow() { // every test that needs a lab or a program skips
		return m.Run()
	}
	return lab.Main(buildPrograms, func(err error) int {
		if blocked = err; blocked == nil {
			if err := addUser(); err != nil {
				fmt.Fprintln(os.Stderr, err)
				return 1
			}
		}
		return runQueued(m)
	})
}

func runQueued(m *testing.M) int {
	defer lent.Close()
	tests.setLimits(max(1, *maxLabs/4), *maxLabs)
	go tests.run()
	if testing.Verbose() && os.Getenv(guestEnv) == "" && os.Getenv("QUORATE_TEST_QEMU") == "" {
		defer tests.report()
	}
	return m.Run()
}

// buildPrograms builds the programs of this tree into dir, and below it the releases that the selected tests
// need.
func buildPrograms(dir string) error {
	var building sync.WaitGroup
	defer building.Wait()
	building.Go(func() { buildReleases(dir) })
	return lab.Build(".", dir, "clusterd", "clusterctl", "clusterlab", "clusterbgp")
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
