package event_test

import (
	"testing"

	"quorate/checker"
	"quorate/node/internal/event"
)

// A program that the host's policy does not let run is there: to install it again is no help.
func TestStartable(t *testing.T) {
	t.Parallel()
	const rest = "; clusterd then retries automatically. Alternatively, remove the script or check from the configuration"
	for refusal, want := range map[checker.Refusal]string{
		{Broken: "/etc/quorate/policy"}: "as root, fix /etc/quorate/policy",
		{}:                              "install the file",
		{Line: "run /opt/x"}:            `as root, add the line "run /opt/x" to the policy file`,
	} {
		if got := event.RemedyToStart(refusal); got != want+rest {
			t.Errorf("%+v: %s", refusal, got)
		}
	}
}
