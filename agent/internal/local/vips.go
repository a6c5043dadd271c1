package local

import (
	"net"
	"net/netip"
	"slices"
	"sync"

	"quorate/config"
)

// vipList has the VIPs of one generation.
type vipList struct {
	mu    sync.Mutex
	hash  string
	addrs []netip.Addr
}

// IsVIP reports whether an address is a VIP in the configuration on disk. A configuration is saved before the workers
// run it, so the answer holds for every address that they add.
func (s *Self) IsVIP(a netip.Addr) bool {
	if own, err := netip.ParseAddrPort(s.ID().Address); a.IsLoopback() || err == nil && own.Addr() == a {
		return false // the usual case, which needs no parsing
	}
	g, _ := s.Gens.Running() // a fallback generation comes with an error
	l := &s.vips
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.hash != g.Hash {
		l.hash, l.addrs = g.Hash, nil
		if cfg, _, _ := config.LintTree(g.Main, config.Files(g.Files), config.Options{ConfigID: s.Name()}); cfg != nil {
			l.addrs = slices.Clone(cfg.Cluster.ActiveVIPs())
			for _, in := range cfg.Instances {
				for _, vip := range in.Addresses() {
					l.addrs = append(l.addrs, vip.Prefix.Addr())
				}
			}
		}
	}
	return slices.Contains(l.addrs, a)
}

// HasAddress reports whether the host has ip. It returns true if that cannot be determined.
func HasAddress(ip netip.Addr) bool {
	all, err := net.InterfaceAddrs()
	return err != nil || !ip.IsValid() || ip.IsLoopback() || slices.ContainsFunc(all, func(a net.Addr) bool {
		n, ok := a.(*net.IPNet)
		return ok && n.IP.Equal(ip.AsSlice())
	})
}
