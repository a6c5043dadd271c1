package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"quorate/internal/harness/compat"
	"quorate/internal/harness/testenv"
	"quorate/sim/report"
	"quorate/sim/scenario"
)

// remedy is an edit that docs/reference/scenarios.md recommends for a released scenario.
type remedy struct {
	documented string   // as the manual writes it
	edits      []string // pairs of a regular expression for a line, and its replacement
}

func clusterSetting(setting string) remedy {
	return remedy{"`cluster { " + setting + " }`", []string{"(conf|push).*", "$0\ncluster { " + setting + " }"}}
}

// remedies has an entry for each file in testdata/scenario-exceptions.txt that can pass with its
// expect and check steps unchanged.
var remedies = map[string]remedy{
	"killed-daemon":            clusterSetting("fence off"),
	"stalled-owner":            clusterSetting("fence off"),
	"vrrp-filtered-store-fine": clusterSetting("takeover vrrp"),
	"cut-off-owner":            clusterSetting("dead_interval 0.3"),
	"one-way-cut":              clusterSetting("dead_interval 0.3"),
	"push-adds-vip":            {"`push spread=100ms`", []string{"push", "push spread=100ms"}},
	"push-moves-vip":           {"`push spread=100ms`", []string{"push", "push spread=100ms"}},
	"dead-host":                {"`crash`", []string{"kill d1", "crash d1"}},
	"owner-crash-ipv6":         {"`run 2s`", []string{"garp .*", "run 2s\n----\n\n$0"}},
	"closed-firewall":          {"`filter d3 closed`", []string{"cut .* proto=.*", "filter d3 closed", "heal", "recover"}},
	"removed-server": {"`global_defs { lvs_expire_nodest_conn on }`",
		[]string{"conf .*", "$0\nglobal_defs { lvs_expire_nodest_conn on }"}},
}

const repository = "../.."

// Every scenario file of every release must still pass, and its output must be recordable with
// --update. The files that fail are listed with their reasons, and are named in the manual.
func TestScenariosOfReleases(t *testing.T) {
	testenv.Need(t, "git")
	t.Parallel()
	commits, err := compat.Releases(repository)
	if err != nil {
		t.Fatal(err)
	}
	dirs := []string{"netns-tests/scenarios", "sim/corpus"}
	current := map[string]bool{} // other tests run these
	for _, f := range scenariosIn(t, repository, dirs) {
		current[stepsOf(t, f)] = true
	}
	var breaks []string
	for _, commit := range commits {
		tmp := t.TempDir()
		if err := compat.Unpack(repository, commit, tmp, dirs...); err != nil {
			t.Fatal(err)
		}
		var passed, warned, failed int
		for _, f := range scenariosIn(t, tmp, dirs) {
			f.path = commit + " " + filepath.Base(f.path)
			if current[stepsOf(t, f)] {
				passed++
				continue
			}
			switch run, r := playFile(t, simOptions{}, f); {
			case r.Result != report.Pass:
				failed++
				breaks = append(breaks, f.path+": "+strings.Join(failingSteps(t, f), "; "))
				checkRemedy(t, f)
			case r.Warning != "":
				warned++
				if f.text, err = run.updated(); err != nil {
					t.Error(err)
				} else if _, r := playFile(t, simOptions{exact: true}, f); r.Result != report.Pass {
					t.Errorf("after an update: %s", r.Reason)
				}
			default:
				passed++
			}
		}
		t.Logf("%s: %d pass, %d pass with a warning, %d fail", commit, passed, warned, failed)
	}
	if err := compat.CheckExceptions("testdata/scenario-exceptions.txt", breaks); err != nil {
		t.Error(err)
	}
}

// checkRemedy checks that the manual has a table row for a failing file, and that its remedy works.
func checkRemedy(t *testing.T, f scenarioFile) {
	t.Helper()
	page, err := os.ReadFile(repository + "/docs/reference/scenarios.md")
	if err != nil {
		t.Fatal(err)
	}
	fix, ok := remedies[f.name]
	if !ok {
		fix.documented = "No setting"
	}
	if !regexp.MustCompile("`" + f.name + "`.*" + regexp.QuoteMeta(fix.documented)).Match(page) {
		t.Errorf("docs/reference/scenarios.md has no row for %s that says %s", f.path, fix.documented)
	}
	if !ok {
		return
	}
	for i := 0; i < len(fix.edits); i += 2 {
		f.text = regexp.MustCompile("(?m)^"+fix.edits[i]+"$").ReplaceAllString(f.text, fix.edits[i+1])
	}
	if _, r := playFile(t, simOptions{}, f); r.Result != report.Pass {
		t.Errorf("with %s: %s", fix.documented, r.Reason)
	}
}

func scenariosIn(t *testing.T, root string, dirs []string) (files []scenarioFile) {
	t.Helper()
	for _, dir := range dirs {
		paths, err := filepath.Glob(filepath.Join(root, dir, "*.txt"))
		if err != nil || len(paths) == 0 {
			t.Fatalf("%s has no scenarios: %v", dir, err)
		}
		for _, path := range paths {
			f, err := findScenario(path)
			if err != nil {
				t.Fatal(err)
			}
			files = append(files, f)
		}
	}
	return files
}

func parseFile(t *testing.T, f scenarioFile) *scenario.File {
	t.Helper()
	sc, err := scenario.Parse(f.path, f.text)
	if err == nil {
		_, err = sc.Steps()
	}
	if err != nil {
		t.Fatal(err)
	}
	return sc
}

// stepsOf returns a text that is equal for files that differ only in their comments.
func stepsOf(t *testing.T, f scenarioFile) string {
	t.Helper()
	var b strings.Builder
	for _, d := range parseFile(t, f).Directives {
		fmt.Fprintf(&b, "%q %q %q\n", d.Text, d.Input, d.Expected)
	}
	return b.String()
}

// playFile runs a scenario as "sim run" does.
func playFile(t *testing.T, o simOptions, f scenarioFile) (*simRunner, report.Result) {
	t.Helper()
	run := newSimRun(o, f)
	r, err := run.play(io.Discard, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	return run, r
}

// failingSteps runs a scenario to its end, even past failed expectations, and returns those.
func failingSteps(t *testing.T, f scenarioFile) (failed []string) {
	t.Helper()
	sc, s := parseFile(t, f), simOptions{}.session()
	for _, d := range sc.Directives {
		switch _, err := s.Exec(d.Text, d.Input); {
		case errors.Is(err, scenario.ErrExpect),
			err != nil && len(failed) > 0: // the step relies on what was expected
			failed = append(failed, d.Text)
		case err != nil:
			t.Fatal(sc.Wrong(d, err))
		}
	}
	return failed
}
