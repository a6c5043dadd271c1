package rtnetlink

import (
	"errors"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"quorate/config"
	"quorate/node/host/hosttest"
	"quorate/node/host/internal/nft"
	"quorate/node/netstate"
)

// TestNoFirewall: a kernel without nf_tables is told of, and the address is added all the same.
func TestNoFirewall(t *testing.T) {
	if !hosttest.InNetns(t) {
		return
	}
	v0, _ := hosttest.Cable(t)
	out := make(chan any, 100)
	q, err := NewInstaller(func(v any) { out <- v }, nil)
	hosttest.Must(t, err)
	q.mu.Lock()
	var broken atomic.Bool
	broken.Store(true)
	q.firewall.Replace = func(nft.TableStyle, []netip.Addr) error {
		if broken.Load() {
			return errors.New("operation not supported")
		}
		return nil
	}
	q.mu.Unlock()
	vip := config.Address{Prefix: netip.MustParsePrefix("10.9.0.100/32")}
	q.Refuse([]netip.Addr{vip.Prefix.Addr()})
	q.Change(Change{&netstate.Op{Thing: netstate.Thing{Dev: "v0", Address: vip}, Look: true},
		v0.Attrs().Index})
	var told error
	for r := range out {
		if w, ok := r.(FirewallResult); ok {
			told = w.Err
		}
		if _, ok := r.(ChangeResult); ok {
			break
		}
	}
	if told == nil || !strings.Contains(told.Error(), "The kernel may lack nf_tables") ||
		!hosttest.HasAddress(t, v0, "10.9.0.100") {
		t.Fatalf("told %v", told)
	}
	hosttest.Eventually(t, 5*time.Second,
		func() bool { q.mu.Lock(); defer q.mu.Unlock(); return !q.firewallDue },
		func() string { return "due" })
	broken.Store(false)
	q.CheckFirewall()
	if w, ok := (<-out).(FirewallResult); !ok || w.Err != nil {
		t.Errorf("it works again, but %v", w)
	}
	q.Close()
}
