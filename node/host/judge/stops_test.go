package judge

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorate/config"
	"quorate/node/host/stopscan"
)

func TestInstalledPackageIsNotAdvised(t *testing.T) {
	keepalived := filepath.Join(t.TempDir(), "keepalived")
	stop := stopscan.Stop{Script: &config.Script{Name: "check"}, Program: "systemctl"}
	if d, _ := stopWarning(stop, false, keepalived); !strings.Contains(d.Hint, "install the package") {
		t.Errorf("without the package, the advice is %q", d.Hint)
	}
	if err := os.Symlink("clusterd", keepalived); err != nil {
		t.Fatal(err)
	}
	d, broken := stopWarning(stop, false, keepalived)
	if !broken || strings.Contains(d.Hint, "install the package") || !strings.Contains(d.Hint, "take-over") {
		t.Errorf("with the package, the advice is %q (%t)", d.Hint, broken)
	}
}
