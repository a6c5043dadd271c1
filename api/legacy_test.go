package api

import (
	"testing"

	"quorate/internal/rules/problem"
)

// Directors up to 0.10.0 name the first release by its commit.
func TestNotUpgradedInBothWordings(t *testing.T) {
	for _, text := range []string{NotUpgraded, "still runs release 506b534"} {
		if got := Errorf(CodeUnreachable, "d2 does not answer: the host %s", text).Failure(); got != problem.NotUpgraded {
			t.Errorf("%q is the failure %q", text, got)
		}
	}
}
