package main

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// turnPath has the turn of this submission. make turn writes it.
const turnPath = "scripts/ci-turn"

type turn struct {
	quarter share
	landed  string // the commit that the submission builds on
	commits int    // how many the submission had when make turn ran
}

const (
	// maxSubmission is the number of commits after make turn above which a turn is taken for an earlier submission's.
	maxSubmission = 80
	// changedAllowance bounds the time of the tests that run only because they were changed.
	changedAllowance = 240 * time.Second
)

func git(args ...string) (string, error) {
	out, err := exec.Command("git", args...).Output()
	return strings.TrimSpace(string(out)), err
}

func readTurn() (t turn, err error) {
	text, err := os.ReadFile(turnPath)
	if err != nil {
		return t, err
	}
	if _, err := fmt.Sscan(string(text), &t.quarter, &t.landed, &t.commits); err != nil || !slices.Contains(quarters, t.quarter) {
		return t, fmt.Errorf("%s: %q: want a quarter from 1 to 4, a commit and a count; run make turn", turnPath, text)
	}
	return t, nil
}

// selectTurn returns what CI runs for this submission, and says so on w.
func selectTurn(w io.Writer, r rotation, pkgs []pkg) (selection, error) {
	t, err := readTurn()
	if err != nil {
		return selection{}, err
	}
	quarter, landed := t.quarter, t.landed
	if why := t.stale(); why != "" {
		fmt.Fprintf(w, "%s %s, so all quarters run. To begin a new turn: make turn LANDED=COMMIT\n", turnPath, why)
		return selection{rotation: r, shares: slices.Concat([]share{core}, quarters)}, nil
	}
	files, err := git("diff", "--name-only", "--no-renames", landed, "--")
	if err != nil {
		return selection{}, fmt.Errorf("git diff %s: %w", landed, err)
	}
	s := selection{rotation: r, shares: []share{core, quarter}}
	fmt.Fprintf(w, "the core (%v) and quarter %s (%v) run\n", r.cost(core), quarter, r.cost(quarter))
	left := s.addChanged(changedUnits(r, pkgs, strings.Split(files, "\n")))
	for _, u := range s.changed {
		fmt.Fprintf(w, "changed since %.8s, so it runs too: %v\n", landed, u)
	}
	for _, u := range left {
		fmt.Fprintf(w, "changed, but left to quarter %s for lack of time: %v\n", r.rowOf(u).share, u)
	}
	return s, nil
}

// stale says why the turn is not this submission's, or returns "".
func (t turn) stale() string {
	if _, err := git("merge-base", "--is-ancestor", t.landed, "HEAD"); err != nil {
		return "names a commit that is not in this history"
	}
	count, _ := git("rev-list", "--count", t.landed+"..HEAD")
	if n, _ := strconv.Atoi(count); n-t.commits > maxSubmission {
		return fmt.Sprintf("is %d commits old", n-t.commits)
	}
	return ""
}

// changedUnits returns the units that are written in the given files: those of a test file's tests, a package with
// changed test data, a script, or the labs that type the manual.
func changedUnits(r rotation, pkgs []pkg, files []string) (units []unit) {
	add := func(path string, tests ...string) {
		for _, test := range tests {
			units = append(append(units, r.unitOf(path, test)), r.subtestUnits(path, test)...)
		}
	}
	for _, file := range files {
		dir, _, isData := strings.Cut(file, "/testdata/")
		if !isData {
			dir = filepath.Dir(file)
		}
		at := slices.IndexFunc(pkgs, func(p pkg) bool { return p.path == dir })
		switch {
		case slices.ContainsFunc(scripts, func(j job) bool { return j.unitPath() == file }):
			add(file, "")
		case dir == "docs" || file == "README.md":
			units = append(units, slices.DeleteFunc(manualUnits(r), func(u unit) bool { return !typesPage(u, file) })...)
		case at < 0:
		case dir != labsPath && (isData || strings.HasSuffix(file, "_test.go")):
			add(dir, pkgs[at].tests...)
		case dir == labsPath && isData:
			add(dir, testsIn(filesNaming(dir, strings.TrimPrefix(file, dir+"/"))...)...)
		case dir == labsPath:
			add(dir, testsIn(file)...)
		}
	}
	return units
}

func manualUnits(r rotation) []unit {
	return slices.Concat(r.subtestUnits(labsPath, "TestManual"), r.subtestUnits(labsPath, "TestManualWithIPVS"))
}

// typesPage reports whether a subtest of the manual, such as TestManual/docs-operate.md-pair, belongs to a page.
func typesPage(u unit, page string) bool {
	_, subtest, _ := strings.Cut(u.test, "/")
	return strings.HasPrefix(subtest, strings.ReplaceAll(page, "/", "-"))
}

// filesNaming returns the test files of a package that contain a text.
func filesNaming(dir, text string) []string {
	files, _ := filepath.Glob(dir + "/*_test.go")
	return slices.DeleteFunc(files, func(file string) bool {
		source, _ := os.ReadFile(file)
		return !strings.Contains(string(source), text)
	})
}

// testsIn returns the tests that files declare. A deleted file has none.
func testsIn(files ...string) (tests []string) {
	for _, file := range files {
		source, _ := os.ReadFile(file)
		tests = append(tests, declaredTests(source)...)
	}
	return tests
}

// addChanged selects units too, the shortest first, and returns those for which the time does not suffice. A new
// unit is not listed yet, and so counts as short.
func (s *selection) addChanged(units []unit) (left []unit) {
	slices.SortFunc(units, func(a, b unit) int {
		return cmp.Or(cmp.Compare(s.rowOf(a).cost, s.rowOf(b).cost), cmp.Compare(a.String(), b.String()))
	})
	var spent time.Duration
	for _, u := range slices.Compact(units) {
		switch r := s.rowOf(u); {
		case s.has(u) || r.share == long:
		case spent+r.cost > changedAllowance:
			left = append(left, u)
		default:
			s.changed, spent = append(s.changed, u), spent+r.cost
		}
	}
	return left
}
