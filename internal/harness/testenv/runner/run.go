package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"time"

	"quorate/internal/harness/testenv"
)

// skipLine also matches in the logged output of a guest or child process.
var skipLine = regexp.MustCompile(`^\s*--- SKIP: `)

// goCommand returns a go command that builds with or without the race detector. The detector needs
// cgo. The tags keep the pure Go resolver and user lookup that the released programs have.
func goCommand(race bool, verb string, args ...string) *exec.Cmd {
	if !race {
		return exec.Command("go", append([]string{verb}, args...)...)
	}
	// scrypt works on memory of its own, and would take over ten seconds for each passphrase.
	const plainScrypt = "-gcflags=golang.org/x/crypto/scrypt=-race=false"
	cmd := exec.Command("go", append([]string{verb, "-race", "-tags=netgo,osusergo", plainScrypt}, args...)...)
	// By default, each process with the detector sleeps for a second before it exits.
	cmd.Env = append(os.Environ(), "CGO_ENABLED=1", "GORACE=atexit_sleep_ms=0")
	return cmd
}

// compile fills the build cache, so that the compiler does not compete with the tests.
func compile(jobs []job) error {
	for _, race := range []bool{false, true} {
		var paths []string
		for _, j := range jobs {
			if j.race == race && !j.script {
				paths = append(paths, "./"+j.path)
			}
		}
		if len(paths) == 0 {
			continue
		}
		cmd := goCommand(race, "list", append([]string{"-test", "-export"}, paths...)...)
		cmd.Stderr = os.Stderr
		if err := cmd.Run(); err != nil {
			return fmt.Errorf("the tests do not compile: %w", err)
		}
	}
	return nil
}

// command returns the command of a job. The Makefile has run go vet already.
func (j job) command(timeout time.Duration) *exec.Cmd {
	if j.script {
		return atIdlePriority(exec.Command("sh", "-c", j.path))
	}
	args := []string{"-json", "-count=1", "-vet=off", "-timeout=" + timeout.String(), "-run=" + j.run,
		"-skip=" + j.skip}
	if j.race {
		args = append(args, "-exec=env CGO_ENABLED=0") // for the programs that tests build
	}
	cmd := goCommand(j.race, "test", append(args, "./"+j.path)...)
	cmd.Env = append(cmd.Environ(), testenv.TierEnv+"="+string(j.tier))
	return cmd
}

// atIdlePriority gives a command only the CPU time that nothing else wants. Linux divides CPU time between
// sessions first (see "autogroup" in sched(7)), and each guest is a session. So the command gets a session
// with the lowest weight. Ctrl-C does not reach that session, so its shell ends it when the runner dies.
// The nice value makes /proc/stat count the time separately, for the queue of netns-tests.
func atIdlePriority(cmd *exec.Cmd) *exec.Cmd {
	const script = `trap 'kill 0' HUP; { echo 19 >/proc/self/autogroup; } 2>/dev/null; nice -n19 chrt --idle 0 "$@" & wait $!`
	idle := exec.Command("sh", append([]string{"-c", script, "sh"}, cmd.Args...)...)
	idle.Env, idle.SysProcAttr = cmd.Env, &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGHUP}
	return idle
}

// A result is what one command did.
type result struct {
	job
	err       error // why the command failed
	wall, cpu time.Duration
	stall     time.Duration // the machine's longest, while the command ran

	log     []string        // every line of output
	ran     map[string]bool // by test or subtest; false if it is left to another tier
	passed  int
	failed  []failure
	skipped []string // with the reason
	repeats []string // measurements that testenv.Measure repeated
	notes   []string // lines that begin with testenv.NoteMark
	raced   bool
	elapsed map[string]time.Duration // by top-level test: its own time or that of its longest subtest
	costs   map[string]time.Duration // by test or subtest; see testenv.CostAttr
}

type failure struct {
	test   string
	output []string
}

// execute runs a command and reads its output, which is that of go test -json or plain text.
func execute(j job, cmd *exec.Cmd) *result {
	began, longestStall := time.Now(), testenv.WatchStalls()
	out, err := cmd.CombinedOutput()
	stall := longestStall()
	r := parse(out)
	r.job, r.err, r.wall, r.stall = j, err, time.Since(began), stall
	if s := cmd.ProcessState; s != nil {
		r.cpu = s.UserTime() + s.SystemTime()
	}
	return r
}

func parse(out []byte) *result {
	r := &result{ran: map[string]bool{}, elapsed: map[string]time.Duration{}, costs: map[string]time.Duration{}}
	lines, partial := map[string][]string{}, map[string]string{} // by test
	for raw := range bytes.Lines(out) {
		var e struct {
			Action, Test, Output, Key, Value string
			Elapsed                          float64
		}
		if json.Unmarshal(raw, &e) != nil || e.Action == "" {
			e.Output = strings.TrimSuffix(string(raw), "\n") + "\n"
		}
		// A long line arrives in several events.
		partial[e.Test] += e.Output
		if line, ok := strings.CutSuffix(partial[e.Test], "\n"); ok {
			delete(partial, e.Test)
			r.scan(e.Test, line, lines[e.Test])
			lines[e.Test] = append(lines[e.Test], line)
		}
		if e.Test == "" {
			continue
		}
		switch e.Action {
		case "run":
			r.ran[e.Test] = true
		case "attr":
			if e.Key == testenv.DeferredAttr {
				r.ran[e.Test] = false
			}
			if cost, err := time.ParseDuration(e.Value); e.Key == testenv.CostAttr && err == nil {
				r.costs[e.Test] += cost
			}
		case "pass":
			r.passed++
		case "fail":
			r.failed = append(r.failed, failure{e.Test, lines[e.Test]})
		}
		top, _, _ := strings.Cut(e.Test, "/")
		r.elapsed[top] = max(r.elapsed[top], time.Duration(e.Elapsed*float64(time.Second)))
	}
	return r
}

// scan records a line of output. The test printed the lines in before earlier.
func (r *result) scan(test, line string, before []string) {
	r.log = append(r.log, line)
	if ran, known := r.ran[test]; skipLine.MatchString(line) && (ran || !known) {
		reason := ""
		if len(before) > 0 {
			reason = strings.TrimSpace(before[len(before)-1])
		}
		r.skipped = append(r.skipped, strings.TrimSpace(line)+" "+reason)
	}
	if _, rest, ok := strings.Cut(line, testenv.RepeatMark); ok {
		r.repeats = append(r.repeats, test+": "+rest)
	}
	if rest, ok := strings.CutPrefix(line, testenv.NoteMark); ok {
		r.notes = append(r.notes, rest)
	}
	// A child process can report a race without failing its test.
	r.raced = r.raced || strings.Contains(line, raceWarning)
}

const raceWarning = "WARNING: DATA RACE"

func (r *result) ok() bool { return r.err == nil && len(r.failed) == 0 && !r.raced }

func (r *result) writeLog(w io.Writer) {
	fmt.Fprintf(w, "#### %v\n%s\n", r.job, strings.Join(r.log, "\n"))
}
