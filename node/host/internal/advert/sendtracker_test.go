package advert

import (
	"fmt"
	"net/netip"
	"testing"

	"golang.org/x/sys/unix"

	"quorate/node"
	"quorate/node/host/hosttest"
	"quorate/vrrp"
)

// TestMute: what the machine hears after each batch of adverts. Peers 1 and 2 are unicast ones of
// VRID 51.
func TestMute(t *testing.T) {
	var s SendTracker
	for n, step := range []struct {
		one, two error
		want     string
	}{
		{nil, nil, "[]"},
		{unix.EPERM, nil, "[]"}, // one of them hears it
		{nil, unix.EPERM, "[]"},
		{unix.ENOBUFS, unix.ENOBUFS, "[]"},
		{unix.EPERM, unix.EPERM,
			"[{eth0 51 false a packet filter drops the adverts (operation not permitted) true}]"},
		{unix.EPERM, unix.EPERM, // another configuration may run by now
			"[{eth0 51 false a packet filter drops the adverts (operation not permitted) true}]"},
		{unix.ENETUNREACH, unix.EPERM, "[{eth0 51 false network is unreachable false}]"},
		{unix.EPERM, nil, "[{eth0 51 false  false}]"},
		{nil, nil, "[]"},
	} {
		for k, err := range []error{step.one, step.two} {
			p := vrrp.Packet{Src: netip.MustParseAddr("10.0.0.9"),
				Dst: netip.AddrFrom4([4]byte{10, 0, 0, byte(k + 1)})}
			a := vrrp.Advert{Version: 3, VRID: 51, Priority: 100, Interval: 1e9,
				Addrs: []netip.Addr{netip.MustParseAddr("10.0.0.100")}}
			var bad error
			p.Payload, bad = a.Append(nil, p.Src, p.Dst, false)
			hosttest.Must(t, bad)
			if err != nil {
				err = fmt.Errorf("%w", err)
			}
			s.Record(node.SendAdvert{Interface: "eth0", Packet: p}, err)
		}
		if got := fmt.Sprint(s.Events()); got != step.want {
			t.Errorf("step %d: got %s, want %s", n, got, step.want)
		}
	}
}
