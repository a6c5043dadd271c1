package main

import (
	"strings"
	"testing"

	"quorate/cmd/clusterctl/internal/cli"
	"quorate/internal/program/console"
)

// A command that undoes another one accepts --yes if that one does.
func TestUndoAcceptsYes(t *testing.T) {
	for _, line := range []string{"undrain d1", "rs ready 10.0.0.11", "failover --undo VI_1", "rollback"} {
		cmd, args, err := newRoot(new(cli.Session)).Find(strings.Fields(line + " --yes"))
		if err == nil {
			err = cmd.ParseFlags(args)
		}
		if err != nil {
			t.Errorf("%s --yes: %v", line, err)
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

// Diagnostics are wrapped on a terminal, but the quoted source line is not.
func TestDiagnosticWidth(t *testing.T) {
	source := "    track_script { missing }  # " + strings.Repeat("a long comment ", 5)
	var b strings.Builder
	execute(t.Context(), []string{"check", "-"}, console.Streams{Out: &b, Err: &b, OutWidth: 80, ErrWidth: 80,
		In: strings.NewReader("vrrp_instance V {\n" + source + "\n}\n")})
	if !strings.Contains(b.String(), source) {
		t.Errorf("the source line is missing or wrapped:\n%s", &b)
	}
	for line := range strings.SplitSeq(strings.ReplaceAll(b.String(), source, ""), "\n") {
		if len(line) > 80 {
			t.Errorf("wider than 80 columns: %s", line)
		}
	}
}
