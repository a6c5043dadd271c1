package nft

import (
	"errors"
	"net/netip"
	"os/exec"
	"strings"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
	"quorate/internal/program/dropin"
	"quorate/node/host/hosttest"
)

// TestSeveralDaemons: control packets reach only the sender's tables, and Reclaim changes only the tables
// of dead daemons, and only for the given VIPs.
func TestSeveralDaemons(t *testing.T) {
	testenv.Need(t, "nft")
	if !hosttest.InNetns(t) {
		return
	}
	f, err := OpenFence()
	hosttest.Must(t, err)
	defer f.Close()
	a, b := netip.MustParseAddr("10.9.0.1"), netip.MustParseAddr("2001:db8::2")
	spec := FenceSpec{VIPs: []netip.Addr{a, b}, Heartbeat: time.Hour}
	hosttest.Must(t, f.Apply(spec)) // of clusterd, which sends no heartbeat

	alive := "quorate-fence-" + dropin.Adopt("/run/alive.pid").ID
	if err := f.Heartbeat(true); !errors.Is(err, ErrNoFence) {
		t.Errorf("another daemon's tables took the heartbeat: %v", err)
	}
	hosttest.Must(t, f.Apply(spec))
	hosttest.Must(t, f.Heartbeat(true))

	dropin.Adopt("/run/heir.pid")
	reclaim := func(vip netip.Addr, tables, listsA, listsB int) {
		t.Helper()
		shared, err := f.Reclaim([]netip.Addr{vip}, false)
		hosttest.Must(t, err)
		out, err := exec.Command("nft", "list", "ruleset").Output()
		hosttest.Must(t, err)
		count := func(s string) int { return strings.Count(string(out), s) }
		if !shared || count(alive) != 2 || count("table ") != tables || count(a.String()) != listsA ||
			count(b.String()) != listsB {
			t.Fatalf("after reclaiming %s, shared is %t:\n%s", vip, shared, out)
		}
	}
	reclaim(a, 4, 2, 2)
	reclaim(b, 2, 2, 1)
}

// TestReclaimSeesLaterDaemon: Reclaim skips an unchanged ruleset, but finds a daemon that starts afterwards.
func TestReclaimSeesLaterDaemon(t *testing.T) {
	if !hosttest.InNetns(t) {
		return
	}
	spec := FenceSpec{VIPs: []netip.Addr{netip.MustParseAddr("10.9.0.1")}, Heartbeat: time.Hour}
	start := func(pidFile string) *Fence {
		dropin.Adopt(pidFile)
		f, err := OpenFence()
		hosttest.Must(t, err)
		t.Cleanup(f.Close)
		hosttest.Must(t, f.Apply(spec))
		hosttest.Must(t, f.Heartbeat(false))
		return f
	}
	first := start("/run/first.pid")
	reclaim := func(want bool) {
		t.Helper()
		dropin.Adopt("/run/first.pid")
		for range 2 {
			if shared, err := first.Reclaim(spec.VIPs, false); err != nil || shared != want {
				t.Fatalf("shared is %t, want %t; error: %v", shared, want, err)
			}
		}
	}
	reclaim(false)
	if first.onlyAt == 0 {
		t.Error("the generation of the ruleset is unknown")
	}
	start("/run/second.pid")
	reclaim(true)
}
