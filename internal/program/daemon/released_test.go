package daemon

import (
	"log/slog"
	"testing"

	"quorate/internal/harness/compat/stored"
	"quorate/internal/harness/testenv"
	"quorate/internal/program/dropin"
)

// A converted director whose unit still has -f starts as a member. With another file it is standalone.
func TestReleasedConversion(t *testing.T) {
	testenv.Heavy(t)
	stored.EachSchema6(t, func(t *testing.T, a stored.Archive) {
		for file, member := range map[string]bool{"/run/lab/1.conf": true, "/run/lab/2.conf": false} {
			var s settings
			s.stateDir, s.file = a.Path("d1"), file
			s.followConversion(slog.New(slog.DiscardHandler))
			if s.converted != member || (s.file == "") != member {
				t.Errorf("-f %s: converted is %t, and the file is %q", file, s.converted, s.file)
			}
		}
	})
}

// A member that has replaced the package's keepalived owns no VIPs without that process, and the next
// keepalived with that PID file leaves the configuration to the member.
func TestReleasedFollowsKeepalived(t *testing.T) {
	testenv.Heavy(t)
	t.Setenv("QUORATE_KEEPALIVED", dropin.DefaultID)
	stored.EachSchema7(t, func(t *testing.T, a stored.Archive) {
		var s settings
		s.stateDir, s.runDir = a.Path("d4"), t.TempDir()
		for pidFile, served := range map[string]bool{"/run/keepalived.pid": true, "/run/other.pid": false} {
			if s.pidFile = pidFile; s.servedByMember() != served {
				t.Errorf("keepalived with %s: served by the member is %t", pidFile, !served)
			}
		}
		runsHere := dropin.Running("/run/keepalived.pid") != 0 // on the host of this test
		if why := s.suspended()(); (why == "") != runsHere {
			t.Errorf("keepalived runs: %t; the member is suspended because %q", runsHere, why)
		}
	})
}
