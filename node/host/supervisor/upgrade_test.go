package supervisor

import (
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorate/node/host/hosttest"
)

// After an upgrade the vrrp worker starts alone, but one that never becomes ready does not keep the others down.
func TestHeadStartAfterUpgrade(t *testing.T) {
	for vrrp, first := range map[string]string{"slow": "ready", "mute": "start"} {
		notes := filepath.Join(t.TempDir(), "notes")
		sigs, result, log := start(t, WatchConfig{Upgraded: true, Workers: []Worker{
			{Name: "vrrp", Args: []string{vrrp, notes}}, {Name: "checker", Args: []string{"steady", notes}}}})
		hosttest.Eventually(t, 10*time.Second, func() bool { return strings.Contains(hosttest.ReadAll(notes), "start") }, log.String)
		if got := hosttest.ReadAll(notes); !strings.HasPrefix(got, first) {
			t.Errorf("with a vrrp worker that is %s, the order is:\n%s", vrrp, got)
		}
		sigs <- syscall.SIGTERM
		hosttest.Must(t, <-result)
	}
}
