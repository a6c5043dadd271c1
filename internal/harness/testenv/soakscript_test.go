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
[ $# != 0 ] || exec printf '%s command\n' a b/1 b/12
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
	r.expect(0, `mkdir -p scripts build/b; cp "$1/scripts/soak" scripts
		printf %s "$2" >scripts/soak-jobs; chmod +x scripts/*; echo /build >.gitignore; echo 1.0 >VERSION
		git init -q; git checkout -qb main; git add .; git commit -qm first`, root, fakeJobs)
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

// A run resumes with its seed, and begins again when the sources or the seed change.
func TestSoakResumes(t *testing.T) {
	r := newSoakRepo(t)
	r.expect(0, "scripts/soak b/1")
	first := r.ran("b/1")
	r.expect(0, "scripts/soak a b")
	if seeds := r.ran("a", "b/12"); seeds[0] != first[0] || seeds[1] != first[0] {
		t.Errorf("the seeds are %v after %v", seeds, first)
	}
	r.expect(0, "scripts/soak a b; [ ! -e build/ran ]")
	for _, change := range []string{"echo 1.1 >VERSION", "echo 1.2 >VERSION", "git commit -qam next", "echo >new.go"} {
		r.expect(0, change+"; scripts/soak a")
		r.ran("a")
	}
	r.expect(0, "SEED=0 scripts/soak a")
	if seeds := r.ran("a"); seeds[0] != "0" {
		t.Errorf("the seed is %v", seeds)
	}
	for _, bad := range []string{"scripts/soak", "scripts/soak b/2", "SEED=x scripts/soak a"} {
		r.expect(2, bad)
	}
}

// A failed job does not stop the others, and is not tried again.
func TestSoakKeepsFailure(t *testing.T) {
	r := newSoakRepo(t)
	r.expect(1, "echo 'exit 1' >build/a; scripts/soak a b")
	seed := r.ran("a", "b/1", "b/12")[0]
	out := r.expect(1, "rm build/a; scripts/soak a b")
	if r.expect(0, "[ ! -e build/ran ]"); !strings.Contains(out, "scripts/soak-jobs a "+seed) {
		t.Errorf("the output lacks the replay:\n%s", out)
	}
}

func TestSoakCountsOnlyRealPasses(t *testing.T) {
	for name, job := range map[string]string{"skip": "echo '    --- SKIP: TestX'", "no test": "echo no tests to run",
		"edit": "echo 2 >VERSION", "out of time": "exec sleep 600"} {
		t.Run(name, func(t *testing.T) {
			r := newSoakRepo(t)
			limit := map[bool]string{true: "2s", false: "1h"}[name == "out of time"]
			r.expect(1, fmt.Sprintf(`echo "$1" >build/a; scripts/soak %s a`, limit), job)
			r.expect(0, "rm -f build/a build/ran; git checkout -q .; scripts/soak a")
			r.ran("a")
		})
	}
}

func TestSoakInterrupted(t *testing.T) {
	r := newSoakRepo(t)
	soak := r.command(`echo 'echo $$ >build/pid; exec sleep 600' >build/b/1; exec scripts/soak a b`)
	if err := soak.Start(); err != nil {
		t.Fatal(err)
	}
	poll.Eventually(t, "the second job", r.test("[ -s build/pid ]"))
	r.expect(2, "scripts/soak b") // one soak at a time
	if err := soak.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := soak.Wait(); err == nil {
		t.Error("an interrupted soak exited with 0")
	}
	poll.Eventually(t, "the end of the job", r.test("! grep -qs sleep /proc/$(cat build/pid)/cmdline"))
	r.expect(0, "rm build/b/1; scripts/soak a b")
	r.ran("a", "b/1", "b/1", "b/12")
}

func (r soakRepo) test(script string) func() error {
	return func() error { return r.command(script).Run() }
}
