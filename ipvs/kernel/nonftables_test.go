package kernel

import (
	"net/netip"
	"testing"
	"time"

	"quorate/internal/harness/testenv/oldkernel"
	"quorate/ipvs/ipvstest"
	"quorate/node/host/hosttest"
)

// On a kernel without nftables, the rules of connection sync fail at once instead of hanging.
func TestWithoutNFTables(t *testing.T) {
	if oldkernel.Simulated() == "" {
		oldkernel.NoNFTables.Run(t, t.Name())
		return
	}
	if !hosttest.InNetns(t) {
		return
	}
	for _, c := range []struct {
		name  string
		call  func() error
		fails bool
	}{
		{"guard", guard, true},
		{"Arrived", func() error {
			return SetArrived(map[netip.Addr]time.Duration{netip.MustParseAddr("192.0.2.1"): time.Second})
		}, true},
		{"RemoveSync", func() error { return RemoveSync(ipvstest.New(nil)) }, false},
	} {
		done := make(chan error, 1)
		go func() { done <- c.call() }()
		select {
		case err := <-done:
			if (err != nil) != c.fails {
				t.Errorf("%s returned %v", c.name, err)
			}
		case <-time.After(10 * time.Second):
			t.Errorf("%s hangs", c.name)
		}
	}
}
