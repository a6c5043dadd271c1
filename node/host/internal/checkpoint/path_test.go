package checkpoint

import (
	"bytes"
	_ "embed"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"quorate/internal/rules/pathcheck"
	"quorate/node/host/supervisor"
)

//go:embed testdata/checker-path-1.json
var storedPath []byte

func TestStoredPathCountsUntilReboot(t *testing.T) {
	stored := pathcheck.Memory{Findings: true, Services: []netip.AddrPort{netip.MustParseAddrPort("192.0.2.100:80")}}
	stored.Gateways[0] = pathcheck.GatewayMemory{Dev: "eth0", Fault: "mtu", Since: 7,
		Gateway: netip.MustParseAddr("192.0.2.1"), Static: true, Answers: true, AnswersAll: true, Size: 1500}
	for boot, want := range map[string]pathcheck.Memory{supervisor.BootID(): stored, "earlier": {}} {
		dir, text := t.TempDir(), bytes.Replace(storedPath, []byte("BOOT"), []byte(boot), 1)
		if err := os.WriteFile(filepath.Join(dir, pathName), text, 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := RecoverPath(dir); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("boot %s: got %+v, %v", boot, got, err)
		}
	}
}
