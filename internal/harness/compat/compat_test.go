package compat

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorate/internal/harness/testenv"
)

const root = "../../.."

func TestReleases(t *testing.T) {
	testenv.Heavy(t)
	current, err := Describe(root)
	if err != nil {
		t.Fatal(err)
	}
	commits, err := Releases(root)
	if err != nil || len(commits) == 0 {
		t.Fatalf("no releases: %v", err)
	}
	var breaks []string
	for _, commit := range commits {
		frozen, err := Frozen(root, commit)
		if err != nil {
			t.Fatal(err)
		}
		for _, line := range Missing(frozen, current) {
			breaks = append(breaks, commit+" "+line)
		}
	}
	if err := CheckExceptions("testdata/exceptions.txt", breaks); err != nil {
		t.Error(err)
	}
}

func TestMissing(t *testing.T) {
	for _, tt := range []struct {
		release, current string
		missing          bool
	}{
		{"json x .a string", "json x .a string always", false},
		{"json x .a string always", "json x .a string", true},
		{"json x .a string", "json x .a integer", true},
		{"flag x --a value", "flag x --a value -a", false},
		{"flag x --a value -a", "flag x --a value", true},
		{"flag x --a switch", "flag x --a value", true},
		{"command x", "command x y", true},
	} {
		if got := Missing([]string{tt.release}, []string{tt.current}); (got != nil) != tt.missing {
			t.Errorf("release %q, current %q: missing %q", tt.release, tt.current, got)
		}
	}
}

func TestCheckExceptions(t *testing.T) {
	for text, want := range map[string]string{
		"# why\na\nb\n":        "",
		"# why\na\n":           "restore them",
		"# why\na\n\nb\n":      ":4: no reason",
		"#\na\nb\n":            ":2: no reason",
		"# why\na\nb\nstale\n": ":4: no longer needed",
	} {
		file := filepath.Join(t.TempDir(), "exceptions.txt")
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		err := CheckExceptions(file, []string{"a", "b"})
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}
