package checkpoint

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"quorate/node"
	"quorate/node/host/hosttest"
)

// Somebody who cleans up the run directory keeps no worker from starting, and the list of addresses
// from being noted no longer than until it changes.
func TestMemoryDirectoryRemoved(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "run", "quorate")
	for range 2 {
		c, err := Open(dir)
		hosttest.Must(t, err)
		hosttest.Must(t, os.RemoveAll(dir))
		c.signed.Store(&map[string]time.Duration{"VI_1": time.Hour})
		hosttest.Must(t, c.Save([]node.Held{{Instance: "VI_1", VRID: 51}}))
		c.Close()
		next, err := Open(dir)
		hosttest.Must(t, err)
		got, err := next.Recover()
		hosttest.Must(t, err)
		if len(got.Held) != 1 || got.Held[0].Instance != "VI_1" || got.Signed["VI_1"] != time.Hour {
			t.Errorf("%+v", got)
		}
		next.Close()
	}
}
