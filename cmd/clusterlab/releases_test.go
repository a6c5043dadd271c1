package main

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorate/internal/compat"
	"quorate/sim"
	"quorate/sim/scenario"
)

// Every step of every scenario file of every release must still run, and its output must be
// recordable with --update. The files in which that is not so are listed with their reasons.
func TestScenariosOfReleases(t *testing.T) {
	t.Parallel()
	const root, dir = "../..", "netns-tests/scenarios"
	commits, err := compat.Releases(root)
	if err != nil {
		t.Fatal(err)
	}
	var breaks []string
	for _, commit := range commits {
		tmp := t.TempDir()
		if err := compat.Unpack(root, commit, tmp, dir); err != nil {
			t.Fatal(err)
		}
		files, err := filepath.Glob(filepath.Join(tmp, dir, "*.txt"))
		if err != nil || len(files) == 0 {
			t.Fatalf("%s has no scenarios: %v", commit, err)
		}
		updated := 0
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			name := commit + " " + filepath.Base(file)
			failed, outputs := playAll(t, name, string(text))
			switch {
			case len(failed) > 0:
				breaks = append(breaks, name+": "+strings.Join(failed, "; "))
			case len(outputs) > 0:
				updated++
				text, err := scenario.Update(name, string(text), outputs)
				if err != nil {
					t.Error(err)
				} else if failed, outputs := playAll(t, name, text); len(failed)+len(outputs) > 0 {
					t.Errorf("%s still fails after an update: %q %v", name, failed, outputs)
				}
			}
		}
		t.Logf("%s: %d scenarios, %d of which need --update", commit, len(files), updated)
	}
	if err := compat.CheckExceptions("testdata/scenario-exceptions.txt", breaks); err != nil {
		t.Error(err)
	}
}

// playAll runs a scenario to its end, even past failed expectations. It returns those, and the
// output of the steps where it differs, by line.
func playAll(t *testing.T, name, text string) (failed []string, outputs map[int]string) {
	t.Helper()
	f, err := scenario.Parse(name, text)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.Steps(); err != nil {
		t.Fatal(err)
	}
	s := sim.Session{Create: func(string) (io.Writer, error) { return io.Discard, nil }}
	outputs = map[int]string{}
	for _, d := range f.Directives {
		switch out, err := s.Exec(d.Text, d.Input); {
		case errors.Is(err, scenario.ErrExpect),
			err != nil && len(failed) > 0: // the step relies on what was expected
			failed = append(failed, d.Text)
		case err != nil:
			t.Errorf("%v", f.Wrong(d, err))
			return nil, nil
		case !d.Accepts(out):
			outputs[d.Line] = out
		}
	}
	return failed, outputs
}
