package configcmd

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestImportNamesScriptsThatStopKeepalived(t *testing.T) {
	const text = "vrrp_script web {\nscript /etc/keepalived/check.sh\n}\nvrrp_instance VI {\ntrack_script {\nweb\n}\n}\n"
	dir, mains := t.TempDir(), map[string]string{}
	for node, below := range map[string]string{"d1": "d1", "d2": "d2/etc/keepalived", "d3": "d3"} {
		mains[node] = filepath.Join(dir, below, "keepalived.conf")
		if err := os.MkdirAll(filepath.Join(dir, below), 0o700); err != nil {
			t.Fatal(err)
		}
		if node == "d3" {
			continue // its script was not copied
		}
		if err := os.WriteFile(filepath.Join(dir, below, "check.sh"), []byte("\npkill keepalived\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	ds := stopsKeepalived("merged", text, []string{"d1", "d2", "d3"}, mains)
	if len(ds) != 1 || ds[0].Line != 2 || !slices.Equal(ds[0].Nodes, []string{"d1", "d2"}) ||
		!strings.Contains(ds[0].Message, "/etc/keepalived/check.sh:2 ") {
		t.Errorf("got %v", ds)
	}
}
