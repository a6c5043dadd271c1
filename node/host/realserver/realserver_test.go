package realserver

import (
	"fmt"
	"net/netip"
	"os"
	"runtime"
	"strings"
	"testing"

	"github.com/vishvananda/netns"

	"quorate/internal/harness/testenv"
	"quorate/node/host/hosttest"
)

// TestRealServer prepares a namespace for direct routing twice, and undoes it address by address:
// the last one takes the settings along.
func TestRealServer(t *testing.T) {
	testenv.NeedRoot(t)
	runtime.LockOSThread() // for ever: the namespace ends with the thread
	ns, err := netns.New()
	hosttest.Must(t, err)
	defer func() { _ = ns.Close() }()
	notes := t.TempDir()
	of := func(vips ...string) Settings {
		r := Settings{Notes: notes}
		for _, v := range vips {
			r.VIPs = append(r.VIPs, netip.MustParseAddr(v))
		}
		return r
	}
	want := func(did []string, err error, lines ...string) {
		t.Helper()
		if fmt.Sprint(did) != fmt.Sprint(lines) || err != nil {
			t.Errorf("did\n%s\n%v\nwant\n%s", strings.Join(did, "\n"), err, strings.Join(lines, "\n"))
		}
	}
	did, err := of("192.0.2.80", "2001:db8::80").Setup()
	want(did, err, "sysctl -w net.ipv4.conf.all.arp_announce=2", "sysctl -w net.ipv4.conf.all.arp_ignore=1",
		"ip link set lo up",
		"ip addr add 192.0.2.80/32 dev lo", "ip addr add 2001:db8::80/128 dev lo")
	did, err = of("192.0.2.80", "192.0.2.81").Setup()
	want(did, err, "ip addr add 192.0.2.81/32 dev lo")
	did, err = of("192.0.2.80").Undo()
	want(did, err, "ip addr del 192.0.2.80/32 dev lo")
	did, err = of("192.0.2.80", "192.0.2.81").Undo()
	want(did, err, "ip addr del 192.0.2.81/32 dev lo", "sysctl -w net.ipv4.conf.all.arp_announce=0",
		"sysctl -w net.ipv4.conf.all.arp_ignore=0")
	did, err = of("192.0.2.81").Undo()
	want(did, err)
	if b, _ := os.ReadFile("/proc/sys/net/ipv4/conf/all/arp_ignore"); string(b) != "0\n" {
		t.Errorf("arp_ignore is %s", b)
	}
}
