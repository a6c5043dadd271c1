package main

import (
	"strings"
	"testing"
	"unicode/utf8"

	"quorate/internal/program/console"
)

// On a terminal, output fits the width and has the same words as in a pipe.
func TestOutputFitsTerminal(t *testing.T) {
	capture := t.TempDir() + "/run.pcapng"
	const conf = "../../examples/vip-only.conf"
	for _, command := range []string{
		"sim list", "sim verbs", "sim explain push-new-vrid", "sim run --conf " + conf,
		"sim run vrid-conflict-same-vip --pcap " + capture, "vrrp decode -q -r " + capture,
	} {
		output := func(width int) string {
			var b strings.Builder
			streams := console.Streams{Out: &b, Err: &b, OutWidth: width, ErrWidth: width}
			if code := execute(t.Context(), strings.Fields(command), streams); code != 0 {
				t.Fatalf("%s: exit status %d\n%s", command, code, &b)
			}
			return b.String()
		}
		wrapped := output(80)
		for line := range strings.SplitSeq(wrapped, "\n") {
			if utf8.RuneCountInString(line) > 80 {
				t.Errorf("%s: wider than 80 columns: %s", command, line)
			}
		}
		if got, want := len(strings.Fields(wrapped)), len(strings.Fields(output(0))); got != want {
			t.Errorf("%s: %d words on a terminal, %d in a pipe", command, got, want)
		}
	}
}
