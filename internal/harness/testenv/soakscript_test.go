package testenv

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"quorate/internal/harness/poll"
)

// fakeJobs replaces scripts/soak-jobs. A job notes its name and seed, and runs the script build/NAME if there is one.
const fakeJobs = `#!/bin/sh
[ $# != 0 ] || exec printf '%s command\n' a b/1 b/12 $MORE_JOBS
echo "$1 $2" | tee -a build/ran
[ ! -e "build/$1" ] || . "build/$1"
`

// A soakRepo is a git repository with the real scripts/soak and fake jobs.
type soakRepo struct {
	*testing.T
	dir string
}

func newSoakRepo(t *testing.T) soakRepo {
	Heavy(t)
	t.Parallel()
	if _, ok := Find("git"); !ok {
		Missing(t, "needs git")
	}
	r := soakRepo{t, t.TempDir()}
	root, err := filepath.Abs("../../..")
	if err != nil {
		t.Fatal(err)
	}
	r.expect(0, `mkdir -p scripts build/b; cp "$1/scripts/soak" scripts; cp "$1/.gitattributes" .
		printf %s "$2" >scripts/soak-jobs; chmod +x scripts/*; : >scripts/soak-record; echo /build >.gitignore; echo 1.0 >VERSION
		git init -q; git checkout -qb main; git add .; git commit -qm first; git tag first`, root, fakeJobs)
	return r
}

func (r soakRepo) command(script string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(r.Context(), "bash", append([]string{"-ec", script, "bash"}, args...)...)
	cmd.Dir = r.dir
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + r.dir, "GIT_CONFIG_NOSYSTEM=1",
		"GIT_AUTHOR_NAME=test", "GIT_COMMITTER_NAME=test", "EMAIL=test@example.com"}
	return cmd
}

// expect runs a script, checks its exit status and returns its output.
func (r soakRepo) expect(status int, script string, args ...string) string {
	r.Helper()
	cmd := r.command(script, args...)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != status {
		r.Fatalf("%s: %v, want status %d\n%s", script, err, status, out)
	}
	return string(out)
}

// ran checks which jobs have run since the last call, and returns their seeds.
func (r soakRepo) ran(want ...string) (seeds []string) {
	r.Helper()
	var jobs []string
	for line := range strings.Lines(r.expect(0, "cat build/ran; rm build/ran")) {
		job, seed, _ := strings.Cut(strings.TrimSpace(line), " ")
		jobs, seeds = append(jobs, job), append(seeds, seed)
	}
	if !slices.Equal(jobs, want) {
		r.Fatalf("these jobs ran: %v, want %v", jobs, want)
	}
	return seeds
}

// due checks how the lines begin that "since" prints.
func (r soakRepo) due(commit string, want ...string) {
	r.Helper()
	got := slices.Collect(strings.Lines(r.expect(min(len(want), 1), "scripts/soak since $1 2>/dev/null", commit)))
	if !slices.EqualFunc(got, want, strings.HasPrefix) {
		r.Fatalf("since %s: got %q, want %q", commit, got, want)
	}
}

func TestSoakRunsOldestFirst(t *testing.T) {
	r := newSoakRepo(t)
	r.expect(0, "scripts/soak b/1")
	first := r.ran("b/1")[0]
	r.expect(0, "scripts/soak 1h")
	if s := r.ran("a", "b/12", "b/1"); s[0] != first || s[1] != first || s[2] != first {
		t.Errorf("seeds %v after %s: the parts of a table must share a seed", s, first)
	}
	// The record travels with the repository. The time limit leaves room for one job.
	r.expect(0, `git commit -qam record; git clone -q . build/clone; cd build/clone
		scripts/soak since first; scripts/soak 0; scripts/soak 0; mv build/ran ..`)
	r.ran("a", "b/12")
	r.expect(0, "scripts/soak b b/1")
	r.ran("b/12", "b/1")
	r.expect(0, `git commit -qam here; git -C build/clone commit -qam there
		git pull -q --no-rebase --no-edit build/clone; scripts/soak 1h`)
	r.ran("a", "b/12", "b/1")
	// A job that took an hour does not start when less is left.
	r.expect(0, `sed -i 's, b/12 passed [0-9]*, b/12 passed 3600,' scripts/soak-record; scripts/soak 1h`)
	r.ran("a")
}

func TestSoakSeeds(t *testing.T) {
	r := newSoakRepo(t)
	r.expect(0, `export MORE_JOBS=search/x; scripts/soak a search; scripts/soak search
		echo 1.1 >VERSION; scripts/soak a`)
	if s := r.ran("a", "search/x", "search/x", "a"); len(slices.Compact(slices.Sorted(slices.Values(s)))) != 4 {
		t.Errorf("seeds %v: each search and each version must have a new one", s)
	}
}

func TestSoakRecordStaysShort(t *testing.T) {
	r := newSoakRepo(t)
	r.expect(0, `for seed in 1 2; do SEED=$seed scripts/soak 1h; done
		echo exit 1 >build/a; for seed in 3 3 4; do ! SEED=$seed scripts/soak a; done
		rm build/a; SEED=4 scripts/soak a
		touch new.go; for seed in 5 6; do SEED=$seed scripts/soak b/1; done`)
	const want = "a failed 3\na passed 4\nb/1 passed 2\nb/1 passed 6\nb/12 passed 2\n"
	if got := r.expect(0, "grep -v '^#' scripts/soak-record | cut -d' ' -f2,3,5"); got != want {
		t.Errorf("the record has\n%swant\n%s", got, want)
	}
}

func TestSoakAfterFailure(t *testing.T) {
	r := newSoakRepo(t)
	out := r.expect(1, "echo 'echo broken; exit 1' >build/a; scripts/soak 1h")
	replay := fmt.Sprintf("SEED=%s scripts/soak a", r.ran("a", "b/1", "b/12")[0])
	if !strings.Contains(out, replay+"\n") {
		t.Errorf("the output lacks %q:\n%s", replay, out)
	}
	r.expect(0, "grep -q broken build/soak/a/*.log")
	// The failing job does not starve the others in short runs.
	r.expect(0, "SEED=7 scripts/soak 0 || scripts/soak 0; scripts/soak 0")
	r.ran("a", "b/1", "b/12")
	// A pass with another seed does not clear a failure, nor does a later commit.
	r.expect(0, "rm build/a; git commit -qam fix; SEED=8 scripts/soak a; SEED=7 scripts/soak a")
	r.due("HEAD", "a failed; "+replay+"\n", "b/1 passed on", "b/12 passed on")
	r.due("first", "a failed; "+replay+"\n")
	r.expect(0, replay)
	r.due("first")
}

func TestSoakCountsOnlyRealPasses(t *testing.T) {
	r := newSoakRepo(t)
	r.due("first", "a never ran", "b/1 never ran", "b/12 never ran")
	r.expect(0, "scripts/soak b")
	for _, output := range []string{"    --- SKIP: TestX/y (0.00s)", "ok quorate/x 0.1s [no tests to run]"} {
		r.expect(1, `echo "echo '$1'" >build/a; scripts/soak a`, output)
		r.due("first", "a skipped")
	}
	for _, script := range []string{
		"rm build/a; touch new.go; scripts/soak a; rm new.go",
		"echo touch new.go >build/a; scripts/soak a; rm new.go",
		"echo git commit -qm meanwhile --allow-empty >build/a; scripts/soak a",
	} {
		r.expect(0, script)
		r.due("first", "a passed on")
	}
	// A pass counts neither for a later commit, nor after its own commit has been rewritten.
	r.expect(0, "rm build/a; mkdir -p x/testdata/fuzz/FuzzX; touch x/testdata/fuzz/FuzzX/input; scripts/soak a")
	r.due("first")
	r.due("HEAD", "b/1 passed on", "b/12 passed on")
	r.expect(0, "git tag old; git commit -q --amend --allow-empty -m rewritten")
	r.due("first", "a passed on")
	for _, args := range []string{"since old", "since nothing", "since", "b/", "1d", "1h c", ""} {
		r.expect(2, "scripts/soak "+args)
	}
}

func TestSoakInterrupted(t *testing.T) {
	r := newSoakRepo(t)
	soak := r.command(`echo 'echo $$ >build/pid; exec sleep 600' >build/a; exec scripts/soak 1h`)
	if err := soak.Start(); err != nil {
		t.Fatal(err)
	}
	poll.Eventually(t, "the first job", r.test("[ -s build/pid ]"))
	r.expect(2, "scripts/soak b") // one soak at a time
	soak.Process.Signal(syscall.SIGTERM)
	if err := soak.Wait(); err == nil {
		t.Error("an interrupted soak exited with 0")
	}
	poll.Eventually(t, "the end of the job", r.test("! grep -qs sleep /proc/$(cat build/pid)/cmdline"))
	r.due("first", "a interrupted", "b/1 never ran", "b/12 never ran")
	r.expect(0, "scripts/soak 0")
	r.ran("a", "b/1")
}

func (r soakRepo) test(script string) func() error {
	return func() error { return r.command(script).Run() }
}
