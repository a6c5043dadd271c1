package statuscmd

import (
	"io"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"quorate/internal/program/console"
)

var pasted = regexp.MustCompile(`\b(clusterctl|systemctl|journalctl)( [-\w]+)+`)

// trailingProse matches the rest of the sentence in "clusterctl doctor names the rule".
var trailingProse = regexp.MustCompile(` (names|to|on) .*`)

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
		command = trailingProse.ReplaceAllString(command, "")
		if !strings.Contains(wrapped.String(), command) {
			t.Errorf("%q is broken across lines:\n%s", command, wrapped.String())
		}
	}
}
