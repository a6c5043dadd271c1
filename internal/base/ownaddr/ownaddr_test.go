package ownaddr

import (
	"net/netip"
	"strings"
	"testing"
)

func TestSubstitute(t *testing.T) {
	for _, c := range []struct{ host, neighbor, want string }{
		{"fd00::9/64 fd00:1::2/64 fd00::2/64 10.0.0.2/24", "fd00::1", "fd00::2"},
		{"fd00::9/128 fd00:1::2/64 fd00::2/64", "fd00::1", "fd00::2"},
		{"10.0.0.9/24 +10.0.0.2/24", "10.0.0.1", "10.0.0.2"},
		{"10.0.0.9/24 +10.0.0.2/24 +10.9.0.2/24", "10.7.0.1", "10.0.0.2"},
		{"10.0.0.9/24 10.1.0.2/24", "10.0.0.1", "10.0.0.9"}, // only the VIP is in the neighbor's subnet
		{"fd00::9/64 fe80::2/64", "fd00:7::1", "fd00::9"},
	} {
		chooser, vip := hostWith(c.host)
		if got := chooser.substitute(vip, netip.MustParseAddr(c.neighbor)); got.String() != c.want {
			t.Errorf("%s to %s: got %v, want %s", c.host, c.neighbor, got, c.want)
		}
	}
}

func TestSubstituteFor(t *testing.T) {
	for _, c := range []struct{ host, to, gateway, want string }{
		{"10.0.0.9/24 10.0.0.2/24", "10.0.0.3", "", "10.0.0.2"},
		{"10.0.0.9/24 10.0.0.2/24", "203.0.113.7", "10.0.0.1", "10.0.0.2"},
		{"192.0.2.9/24 192.0.2.2/24", "203.0.113.7", "192.0.2.1", "192.0.2.2"},
		{"2001:db8::9/64 2001:db8::2/64", "2001:db8:7::1", "fe80::1", "2001:db8::2"},
		{"192.0.2.9/32 10.9.0.2/24 10.0.0.2/24", "10.7.0.1", "10.0.0.1", "10.0.0.2"},
		// The site has one public address, or the directors' own subnet is not routed.
		{"192.0.2.9/24 10.0.0.2/24", "203.0.113.7", "192.0.2.1", "192.0.2.9"},
		{"192.0.2.9/32 10.0.0.2/24", "203.0.113.7", "10.0.0.1", "192.0.2.9"},
		{"192.0.2.9/32 100.64.0.2/24", "203.0.113.7", "100.64.0.1", "192.0.2.9"},
		{"2001:db8::9/64 fd00::2/64", "2001:db8:7::1", "fe80::1", "2001:db8::9"},
		{"10.0.0.9/24 10.1.0.2/30", "10.7.0.1", "10.0.0.1", "10.0.0.9"},
		{"10.0.0.9/32 10.1.0.2/30", "10.7.0.1", "10.0.0.1", "10.0.0.9"},
	} {
		chooser, vip := hostWith(c.host)
		gateway, _ := netip.ParseAddr(c.gateway)
		if got := chooser.substituteFor(vip, netip.MustParseAddr(c.to), gateway); got.String() != c.want {
			t.Errorf("%s to %s via %s: got %v, want %s", c.host, c.to, c.gateway, got, c.want)
		}
	}
}

// hostWith takes a host's addresses. The first is the VIP, and one with a + is on another interface.
func hostWith(addresses string) (*Chooser, netip.Addr) {
	var c Chooser
	for text := range strings.FieldsSeq(addresses) {
		c.all = append(c.all, address{Prefix: netip.MustParsePrefix(strings.Trim(text, "+")), link: 2 + strings.Count(text, "+")})
	}
	vip := c.all[0].Addr()
	c.IsVIP = func(a netip.Addr) bool { return a == vip }
	return &c, vip
}
