package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"

	"quorate/sim/netns"
)

// BinEnv names the directory of the built programs. If it is set, Main builds nothing.
const BinEnv = "QUORATE_TEST_BIN"

// Programs are the paths of one build's programs.
type Programs struct{ Clusterd, Clusterctl string }

// ProgramsIn returns the programs of a directory.
func ProgramsIn(dir string) Programs {
	return Programs{filepath.Join(dir, "clusterd"), filepath.Join(dir, "clusterctl")}
}

// Build builds programs of the module that contains the directory src into dir.
func Build(src, dir string, names ...string) error {
	cmd := exec.Command("go", "build", "-trimpath", "-buildvcs=false", "-ldflags=-w", "-o", dir+"/")
	for _, name := range names {
		cmd.Args = append(cmd.Args, "quorate/cmd/"+name)
	}
	cmd.Dir, cmd.Env = src, append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%v: %w\n%s", cmd, err, out)
	}
	return nil
}

// unpacking is held while git runs, because two fetches of the history would fail on each other's lock.
var unpacking sync.Mutex

// BuildRelease builds clusterd and clusterctl of a commit into dir. A shallow clone first fetches the
// rest of its history, if it can.
func BuildRelease(commit, dir string) error {
	src := filepath.Join(dir, "src")
	unpack := exec.Command("bash", "-ec", `set -o pipefail
cd "$(git rev-parse --show-toplevel)"
git cat-file -e "$1^{commit}" || GIT_TERMINAL_PROMPT=0 timeout 60 git fetch -q --unshallow
mkdir -p "$2"
git archive "$1" | tar -xC "$2"`, "bash", commit, src)
	unpacking.Lock()
	out, err := unpack.CombinedOutput()
	unpacking.Unlock()
	if err != nil {
		return fmt.Errorf("commit %s is not in the git history: %w: %s", commit, err, out)
	}
	return errors.Join(Build(src, dir, "clusterd", "clusterctl"), os.RemoveAll(src))
}

// Main is the body of a TestMain, and returns its exit status. It calls build with a temporary directory
// while the network is still reachable, and then run in private namespaces, with BinEnv set. If the host
// forbids namespaces, run is called outside them, with the reason.
func Main(build func(dir string) error, run func(blocked error) int) int {
	fail := func(err error) int {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	if os.Getenv(BinEnv) == "" {
		dir, err := os.MkdirTemp("", "lab-bin")
		if err != nil {
			return fail(err)
		}
		defer func() { _ = os.RemoveAll(dir) }()
		// Workers and some tests run the programs as another user.
		if err := errors.Join(os.Chmod(dir, 0o755), os.Setenv(BinEnv, dir), build(dir)); err != nil {
			return fail(err)
		}
	}
	inside, status, err := netns.Enter(context.Background())
	if _, blocked := errors.AsType[*netns.BlockedError](err); blocked || inside {
		return run(err)
	}
	if err != nil {
		return fail(err)
	}
	return status
}
