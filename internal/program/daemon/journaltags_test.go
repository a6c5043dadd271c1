package daemon

import (
	"os"
	"path/filepath"
	"testing"

	"quorate/internal/program/dropin"
	"quorate/internal/program/hostconf"
)

// A running worker gets keepalived's tag once its member has replaced keepalived, with or without the package.
func TestMemberTag(t *testing.T) {
	for _, mark := range []string{hostconf.RecordName, dropin.FollowsName} {
		for worker, want := range map[string]string{"vrrp": "Keepalived_vrrp", "checker": "Keepalived_healthcheckers", "": ""} {
			s := &settings{stateDir: t.TempDir(), worker: worker}
			before := s.memberTag()
			if err := os.WriteFile(filepath.Join(s.stateDir, mark), []byte("x"), 0o600); err != nil {
				t.Fatal(err)
			}
			if after := s.memberTag(); before != "" || after != want {
				t.Errorf("worker %q has the tag %q, and with %s %q", worker, before, mark, after)
			}
		}
	}
}
