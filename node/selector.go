package node

import (
	"net/netip"
	"slices"
	"strings"

	"quorate/config"
	"quorate/node/internal/vserver"
)

// ServiceSelector returns a test for the services that a user means by name, which is spelled as in
// ServerOrder.Service. An empty name selects all.
func ServiceSelector(name string) func(*config.Config, *config.VirtualServer) bool {
	i := strings.LastIndexByte(name, ' ') + 1
	at, err := netip.ParseAddrPort(name[i:])
	if err == nil {
		name = name[:i] + at.String()
	}
	return func(c *config.Config, v *config.VirtualServer) bool {
		if name == "" {
			return true
		}
		if v.Addr.Set && (v.Addr.V != at.Addr() || v.Port.V != int(at.Port())) {
			return false // without formatting the names of thousands of services
		}
		return slices.ContainsFunc(vserver.Names(vserver.ServiceName(v), vserver.Frontends(v, c.ServerGroups)),
			func(n string) bool { return slices.Contains(vserver.Aliases(n), name) })
	}
}
