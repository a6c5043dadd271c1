package event_test

import (
	"testing"

	"quorate/node/internal/event"
)

// A program that the host's policy does not let run is there: to install it again is no help.
func TestStartable(t *testing.T) {
	t.Parallel()
	for why, want := range map[string]string{
		"/etc/quorate/policy" + event.PolicyBroken + "line 3": "as root, fix /etc/quorate/policy; clusterd then retries automatically. Alternatively, remove the script or check from the configuration",
		"/opt/x: no such file or directory":                   "install the file; clusterd then retries automatically. Alternatively, remove the script or check from the configuration",
		"/etc/quorate/policy does not allow a pushed configuration to run /opt/x" + event.PolicyLacks +
			"run /opt/x": "as root, add the line \"run /opt/x\" to the policy file; clusterd then retries automatically. Alternatively, remove the script or check from the configuration",
	} {
		if got := event.StartRemedy(why); got != want {
			t.Errorf("%s: %s", why, got)
		}
	}
}
