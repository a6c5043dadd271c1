package main

import (
	"strings"
	"testing"

	"quorate/internal/harness/manual"
)

// TestCommandsExist does for the commands of this program what the test of that name does for
// clusterctl.
func TestCommandsExist(t *testing.T) {
	root, found := (&cli{}).root(), 0
	err := manual.Everywhere("../..", func(path string, m manual.Mention, strict bool) {
		if len(m.Words) == 0 || !strings.Contains(" sim demo vrrp ", " "+m.Words[0]+" ") {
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
	if found < 50 {
		t.Errorf("only %d commands found", found)
	}
}
