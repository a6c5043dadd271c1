package locator

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"quorate/api"
	"quorate/config"
)

func TestSuccessor(t *testing.T) {
	for _, c := range []struct {
		old  string
		own  []string
		want string
	}{
		{"10.0.0.1", []string{"127.0.0.1/8", "fe80::1/64", "10.9.0.1/24"}, "10.9.0.1"},
		{"10.0.0.1", []string{"172.17.0.1/16", "10.0.0.7/24"}, "10.0.0.7"},
		{"10.0.0.1", []string{"172.17.0.1/16", "10.9.0.1/24"}, "invalid IP"},
		{"10.0.0.1", []string{"10.0.0.7/24", "10.0.0.8/24"}, "invalid IP"},
		{"fd00::1", []string{"10.0.0.7/24", "fe80::1/64", "fd01::1/64"}, "fd01::1"},
	} {
		var own []netip.Prefix
		for _, p := range c.own {
			own = append(own, netip.MustParsePrefix(p))
		}
		if got := successor(netip.MustParseAddr(c.old), own); got.String() != c.want {
			t.Errorf("%s on a host with %v: %v, want %s", c.old, c.own, got, c.want)
		}
	}
}

// For every way in which three directors can move among five addresses, the reported changes correct the file, and a
// correct file needs none.
func TestOutdatedIn(t *testing.T) {
	ip := func(n int) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, 0, byte(n + 1)}) }
	names, old := []string{"d1", "d2", "d3"}, []netip.Addr{ip(0), ip(1), ip(2)}
	configs := func(at []netip.Addr, withSource bool) map[string]*config.Config {
		all := map[string]*config.Config{}
		for i, name := range names {
			in := &config.Instance{}
			if withSource {
				in.UnicastSrcIP.V = at[i]
			}
			for _, a := range slices.Delete(slices.Clone(at), i, i+1) {
				in.UnicastPeers = append(in.UnicastPeers, config.Peer{Addr: a})
			}
			all[name] = &config.Config{Instances: []*config.Instance{in}}
		}
		return all
	}
	for n := range 5 * 5 * 5 * 2 {
		next, withSource := []netip.Addr{ip(n % 5), ip(n / 5 % 5), ip(n / 25 % 5)}, n >= 125
		if next[0] == next[1] || next[1] == next[2] || next[0] == next[2] {
			continue
		}
		var changes []api.AddressChange
		for i, name := range names {
			if old[i] != next[i] {
				changes = append(changes, api.AddressChange{Member: name, Old: old[i], New: next[i]})
			}
		}
		what := fmt.Sprint(next, " with unicast_src_ip: ", withSource)
		if got := outdatedIn(configs(old, withSource), changes); !slices.Equal(got, changes) {
			t.Errorf("%s: %v, want %v", what, got, changes)
		}
		if got := outdatedIn(configs(next, withSource), changes); got != nil {
			t.Errorf("%s: the corrected file needs %v", what, got)
		}
	}
}
