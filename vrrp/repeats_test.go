package vrrp

import (
	"net/netip"
	"testing"
	"time"
)

// An address on two interfaces is advertised twice, as keepalived demands, unless the other router lists
// it once, as earlier releases do.
func TestRepeatedAddress(t *testing.T) {
	once, twice := testConfig(), testConfig()
	once.Addrs = once.Addrs[:1]
	twice.Addrs = []netip.Addr{once.Addrs[0], once.Addrs[0]}
	i, sent := masterOf(t, twice, netip.MustParseAddr("10.0.0.1"))
	check := func(sent []Packet, want int) {
		t.Helper()
		if len(sent) == 0 || int(sent[0].Payload[3]) != want {
			t.Errorf("sent %v, want an advert with %d addresses", sent, want)
		}
	}
	check(sent, 2)
	for k, other := range []Config{once, twice} {
		i.Step(i.now+time.Duration(k+1)*100*time.Millisecond, Receive{packetOf(t, other, netip.MustParseAddr("10.0.0.2"), 1)})
		check(sends(i), len(other.Addrs))
	}
}
