package main

import (
	"io"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"quorate/internal/console"
)

var pasted = regexp.MustCompile(`\b(clusterctl|systemctl|journalctl)( [-\w]+)+`)

// fitsTerminal checks that output fits 80 columns, and that wrapping breaks no command.
func fitsTerminal(t *testing.T, show func(io.Writer)) {
	t.Helper()
	var piped, wrapped strings.Builder
	show(&piped)
	show(console.Wrapped(&wrapped, 80))
	for line := range strings.Lines(wrapped.String()) {
		alone := pasted.FindStringIndex(strings.TrimSpace(line)) // a long command has its own line
		if utf8.RuneCountInString(line) > 81 && (alone == nil || alone[0] > 0) {
			t.Errorf("wider than 80 columns: %s", line)
		}
	}
	for _, command := range pasted.FindAllString(piped.String(), -1) {
		command, _, _ = strings.Cut(command, " names ") // "clusterctl doctor names the rule"
		if !strings.Contains(wrapped.String(), command) {
			t.Errorf("%q is broken across lines:\n%s", command, wrapped.String())
		}
	}
}

// Errors are wrapped on a terminal, and JSON is not.
func TestErrorWidth(t *testing.T) {
	run := func(width int, args ...string) string {
		var b strings.Builder
		execute(t.Context(), append(args, "--socket", t.TempDir()+"/none"),
			console.Streams{Out: &b, Err: &b, OutWidth: width, ErrWidth: width})
		return b.String()
	}
	if piped, wrapped := run(0, "events"), run(80, "events"); strings.Count(wrapped, "\n") <=
		strings.Count(piped, "\n") {
		t.Errorf("not wrapped:\n%s", wrapped)
	}
	if got := run(80, "events", "-o", "json"); strings.Count(got, "\n") != 1 {
		t.Errorf("JSON was wrapped:\n%s", got)
	}
}
