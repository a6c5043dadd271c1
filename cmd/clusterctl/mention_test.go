package main

import (
	"strings"
	"testing"

	"quorate/api/live"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/internal/harness/manual"
)

// TestCommandsExist: what the manual tells its reader to type, and what hints and messages tell an
// operator, are commands and flags that there are.
func TestCommandsExist(t *testing.T) {
	root, found := newRoot(new(cli.Session)), 0
	err := manual.Everywhere("../..", func(path string, m manual.Mention, strict bool) {
		if strings.Contains(path, "internal/harness/compat/") { // it runs wrong commands to record their exit status
			return
		}
		found++
		if err := manual.Check(root, m.Words, strict); err != nil {
			t.Errorf("%s:%d: clusterctl %s: %v", path, m.Line, strings.Join(m.Words, " "), err)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	if found < 300 {
		t.Errorf("only %d commands found", found)
	}
	// The screens show the command that does the same as what somebody has clicked.
	for _, verb := range []string{"drain", "undrain", "failover", "failover --undo", "rs drain", "rs maint",
		"rs ready", "confirm", "rollback"} {
		o := live.Order{Verb: verb, Arg: "2"}
		if o.Reasoned() {
			o.Why = "work"
		}
		words := strings.Fields(strings.TrimPrefix(o.Line(), "clusterctl "))
		if err := manual.Check(root, words, true); err != nil || !o.Known() {
			t.Errorf("%s: %v", o.Line(), err)
		}
	}
}
