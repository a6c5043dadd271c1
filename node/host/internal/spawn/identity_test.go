package spawn

import (
	"slices"
	"testing"

	"quorate/internal/program/dropin"
)

// Under the name keepalived, scripts inherit the environment, but not the settings of the loader and the shell.
func TestInheritedEnvironment(t *testing.T) {
	t.Setenv("QUORATE_KEEPALIVED", dropin.DefaultID)
	for name, inherited := range map[string]bool{"LD_LIBRARY_PATH": false, "LD_PRELOAD": false, "IFS": false,
		"IFS_MOUNT": true, "SITE": true} {
		t.Setenv(name, "x")
		if got := slices.Contains(scriptEnv(nil), name+"=x"); got != inherited {
			t.Errorf("%s is inherited: %v", name, got)
		}
	}
}
