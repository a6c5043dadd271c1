package checkpoint

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"quorate/cluster/holder"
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

// The next worker gets the last leases, also if they are shorter than earlier ones, but nothing from a torn write.
func TestLeases(t *testing.T) {
	dir := t.TempDir()
	c, err := Open(dir)
	hosttest.Must(t, err)
	defer c.Close()
	hosttest.Must(t, c.Save(nil))
	hosttest.Must(t, c.SaveLeases(holder.Holding{Names: []string{"VI_1", "VI_2"}, Until: time.Hour}))
	hosttest.Must(t, c.SaveLeases(holder.Holding{Names: []string{"VI_2"}, Until: time.Minute}))
	if got, _ := c.Recover(); len(got.Leases.Names) != 1 || got.Leases.Until != time.Minute {
		t.Errorf("%+v", got.Leases)
	}
	_, err = c.leases.file.WriteAt([]byte("1"), int64(len(`00000000 {"names":["VI_`)))
	hosttest.Must(t, err)
	if got, _ := c.Recover(); len(got.Leases.Names) != 0 {
		t.Errorf("after a torn write: %+v", got.Leases)
	}
}
