package daemon

import (
	"os"
	"path/filepath"
	"testing"
)

// On a member, the package's keepalived relays the state to where its own file says.
func TestRelayedDumpPath(t *testing.T) {
	s := &settings{file: filepath.Join(t.TempDir(), "k.conf"), node: "d1"}
	const text = "global_defs {\n@d1 state_dump_file /var/lib/ka/\n@d2 state_dump_file /other\n}\n"
	if err := os.WriteFile(s.file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{"keepalived.data": "/var/lib/ka", "keepalived.json": os.TempDir()} {
		if got := s.dumpPath(name); got != filepath.Join(want, name) {
			t.Errorf("%s goes to %s, want it in %s", name, got, want)
		}
	}
}
