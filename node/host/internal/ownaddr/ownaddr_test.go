package ownaddr

import (
	"net/netip"
	"strings"
	"testing"
)

func TestSubstitute(t *testing.T) {
	// The first address is the VIP. An address with a + is on another interface.
	for _, c := range []struct{ host, neighbor, want string }{
		{"fd00::9/64 fd00:1::2/64 fd00::2/64 10.0.0.2/24", "fd00::1", "fd00::2"},
		{"fd00::9/128 fd00:1::2/64 fd00::2/64", "fd00::1", "fd00::2"},
		{"10.0.0.9/24 +10.0.0.2/24", "10.0.0.1", "10.0.0.2"},
		{"10.0.0.9/24 +10.0.0.2/24 +10.9.0.2/24", "10.7.0.1", "10.0.0.2"},
		{"10.0.0.9/24 10.1.0.2/24", "10.0.0.1", "10.0.0.9"}, // only the VIP is in the neighbor's subnet
		{"fd00::9/64 fe80::2/64", "fd00:7::1", "fd00::9"},
	} {
		var chooser Chooser
		for text := range strings.FieldsSeq(c.host) {
			chooser.all = append(chooser.all,
				address{Prefix: netip.MustParsePrefix(strings.Trim(text, "+")), link: 2 + strings.Count(text, "+")})
		}
		vip := chooser.all[0].Addr()
		chooser.IsVIP = func(a netip.Addr) bool { return a == vip }
		if got := chooser.substitute(vip, netip.MustParseAddr(c.neighbor)); got.String() != c.want {
			t.Errorf("%s to %s: got %v, want %s", c.host, c.neighbor, got, c.want)
		}
	}
}
