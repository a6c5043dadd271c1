package nft

import (
	"errors"
	"net/netip"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
	"quorate/node/host/hosttest"
)

// TestVerify: Verify finds damage and Apply repairs it, although a firewall drops the control packets.
func TestVerify(t *testing.T) {
	testenv.Need(t, "nft")
	if !hosttest.InNetns(t) {
		return
	}
	f, err := OpenFence()
	hosttest.Must(t, err)
	defer f.Close()
	spec := FenceSpec{VIPs: []netip.Addr{netip.MustParseAddr("10.9.0.100")}, Lifetimes: []time.Duration{time.Hour}}
	hosttest.Must(t, f.Apply(spec))
	for _, damage := range []string{
		"nft flush ruleset",
		"nft delete table arp " + FenceTable,
		"nft flush table inet " + FenceTable,
		"nft flush chain inet " + FenceTable + " input",
		"nft flush set arp " + FenceTable + " held4",
		"nft insert rule inet " + FenceTable + " prerouting accept",
		`saved=$(nft list ruleset); echo "flush ruleset; $saved" | nft -f -`,
	} {
		sh(t, damage+"; nft 'table inet strict { chain out { type filter hook output priority 0; policy drop; }; }'")
		if err := f.Verify(); !errors.Is(err, ErrNoFence) {
			t.Errorf("after %s: %v", damage, err)
		}
		hosttest.Must(t, f.Apply(spec))
		sh(t, "nft delete table inet strict")
		if err := errors.Join(f.Verify(), f.Verify(), f.Keep(spec.VIPs, time.Hour)); err != nil {
			t.Errorf("after the repair of %s: %v", damage, err)
		}
	}
}
