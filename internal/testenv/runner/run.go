package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"quorate/internal/testenv"
)

var (
	concurrency = regexp.MustCompile(`(?m)^\s*go [[:alpha:](]|\.Go\(|AfterFunc\(|"sync(/atomic)?"`)
	testFunc    = regexp.MustCompile(`(?m)^func ((?:Test|Fuzz|Example)\w*)\(`)
	// skipLine also matches in the logged output of a guest or child process.
	skipLine = regexp.MustCompile(`^\s*--- SKIP: `)
)

// listPackages returns the packages that match the patterns and have tests.
func listPackages(patterns []string) ([]pkg, error) {
	list := exec.Command("go", append([]string{"list", "-json=ImportPath,Dir,GoFiles,TestGoFiles,XTestGoFiles"},
		patterns...)...)
	list.Stderr = os.Stderr
	out, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	var pkgs []pkg
	for d := json.NewDecoder(bytes.NewReader(out)); d.More(); {
		var l struct {
			ImportPath, Dir                    string
			GoFiles, TestGoFiles, XTestGoFiles []string
		}
		if err := d.Decode(&l); err != nil {
			return nil, fmt.Errorf("go list: %w", err)
		}
		code, err1 := concat(l.Dir, l.GoFiles)
		tests, err2 := concat(l.Dir, slices.Concat(l.TestGoFiles, l.XTestGoFiles))
		if err := errors.Join(err1, err2); err != nil {
			return nil, err
		}
		p := pkg{concurrent: concurrency.Match(code)}
		_, p.path, _ = strings.Cut(l.ImportPath, "/")
		for _, m := range testFunc.FindAllSubmatch(tests, -1) {
			p.tests = append(p.tests, string(m[1]))
		}
		pkgs = append(pkgs, p)
	}
	// A facade is concurrent if its parts are, and its tests are the ones that combine them.
	for i := range pkgs {
		pkgs[i].concurrent = pkgs[i].concurrent || slices.ContainsFunc(pkgs, func(part pkg) bool {
			return part.concurrent && matches(pkgs[i].path+"/internal/...", part.path)
		})
	}
	return slices.DeleteFunc(pkgs, func(p pkg) bool { return len(p.tests) == 0 }), nil
}

func concat(dir string, names []string) (text []byte, err error) {
	for _, name := range names {
		b, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			return nil, err
		}
		text = append(text, b...)
	}
	return text, nil
}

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
			if j.race == race {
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

// command returns the go test command of a job. The Makefile has run go vet already.
func (j job) command(timeout time.Duration) *exec.Cmd {
	args := []string{"-json", "-count=1", "-vet=off", "-timeout=" + timeout.String(), "-run=" + j.run,
		"-skip=" + j.skip}
	if j.race {
		args = append(args, "-exec=env CGO_ENABLED=0") // for the programs that tests build
	}
	cmd := goCommand(j.race, "test", append(args, "./"+j.path)...)
	if j.lane == background {
		return atIdlePriority(cmd)
	}
	return cmd
}

func atIdlePriority(cmd *exec.Cmd) *exec.Cmd {
	idle := exec.Command("chrt", append([]string{"--idle", "0"}, cmd.Args...)...)
	idle.Env = cmd.Env
	return idle
}

// A result is what one command did.
type result struct {
	job
	err       error // why the command failed
	wall, cpu time.Duration

	log     []string // every line of output
	passed  int
	failed  []failure
	skipped []string // with the reason
	repeats []string // measurements that testenv.Measure repeated
	notes   []string // lines that begin with testenv.NoteMark
	raced   bool
	elapsed map[string]time.Duration // by top-level test: its own time or that of its longest subtest
}

type failure struct {
	test   string
	output []string
}

// execute runs a command and reads its output, which is that of go test -json or plain text.
func execute(j job, cmd *exec.Cmd) *result {
	began := time.Now()
	out, err := cmd.CombinedOutput()
	r := parse(out)
	r.job, r.err, r.wall = j, err, time.Since(began)
	if s := cmd.ProcessState; s != nil {
		r.cpu = s.UserTime() + s.SystemTime()
	}
	return r
}

func parse(out []byte) *result {
	r := &result{elapsed: map[string]time.Duration{}}
	lines, partial := map[string][]string{}, map[string]string{} // by test
	for raw := range bytes.Lines(out) {
		var e struct {
			Action, Test, Output string
			Elapsed              float64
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
	if skipLine.MatchString(line) {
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
