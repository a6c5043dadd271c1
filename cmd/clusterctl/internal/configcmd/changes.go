package configcmd

import (
	"slices"

	"quorate/config"
	"quorate/config/diff"
)

// changesBetween is diff.Of for configurations with shared checks, which lack the address of their real
// server. A shared check gets that address if it is compared with one that has its own.
func changesBetween(from, to *config.Config) []diff.Change {
	before := make(map[string]*config.VirtualServer, len(from.VirtualServers))
	for _, v := range from.VirtualServers {
		before[v.Name()] = v
	}
	for _, v := range to.VirtualServers {
		if old := before[v.Name()]; old != nil && old != v && (hasOwnCheck(old) || hasOwnCheck(v)) {
			for _, r := range slices.Concat(old.RealServers, v.RealServers) {
				for i, k := range r.Checks {
					r.Checks[i] = k.For(r.Addr.V)
				}
			}
		}
	}
	return diff.Of(from, to)
}

func hasOwnCheck(v *config.VirtualServer) bool {
	return slices.ContainsFunc(v.RealServers, func(r *config.RealServer) bool {
		return slices.ContainsFunc(r.Checks, func(k *config.Check) bool { return k.ConnectIP.V.IsValid() })
	})
}
