package event

import (
	"fmt"
	"slices"
	"time"

	"quorate/checker"
	"quorate/config"
	"quorate/ipvs"
	"quorate/node/internal/vserver"
)

// ServerOrder is an operator's override for a real server. It applies on all directors until the next one
// replaces it.
type ServerOrder struct {
	// Service is a name or an address of the service; empty: every service that has the server.
	Service string `json:"service,omitempty"`
	// Server is 192.168.2.221:80, or an address alone for all its ports.
	Server string    `json:"server"`
	Mode   string    `json:"mode"`             // ready, drain or maint
	Weight *int      `json:"weight,omitempty"` // replaces the configured weight and that of checks
	By     string    `json:"by"`
	Why    string    `json:"why,omitempty"`
	Time   time.Time `json:"time"`
	Local  bool      `json:"local,omitempty"` // it applies to one director only
}

// ServerModes maps the values of ServerOrder.Mode to those of the pool.
var ServerModes = map[string]checker.Mode{"ready": checker.Ready, "drain": checker.Drain,
	"maint": checker.Maint}

// Check validates the mode and the weight.
func (o ServerOrder) Check() error {
	switch _, known := ServerModes[o.Mode]; {
	case !known:
		return fmt.Errorf("invalid mode %q: must be ready, drain or maint", o.Mode)
	case o.Weight != nil && (*o.Weight < 0 || *o.Weight > ipvs.MaxWeight):
		return fmt.Errorf("weight %d is outside 0 to %d", *o.Weight, ipvs.MaxWeight)
	}
	return nil
}

// Covers reports whether the override applies to a server ("192.168.2.221:80", with address addr) of the
// service with these names.
func (o ServerOrder) Covers(server, addr string, names ...string) bool {
	return (o.Server == server || o.Server == addr) && (o.Service == "" ||
		slices.ContainsFunc(names, func(n string) bool { return slices.Contains(vserver.Aliases(n), o.Service) }))
}

// CoveredServers lists the real servers of a virtual_server to which an override applies.
func CoveredServers(o ServerOrder, v *config.VirtualServer, groups []*config.ServerGroup) (list []string) {
	var names []string
	for _, r := range v.RealServers {
		at, addr := vserver.Endpoint(v, r).String(), r.Addr.V.String()
		if o.Server != at && o.Server != addr {
			continue
		}
		if names == nil {
			names = vserver.Names(vserver.ServiceName(v), vserver.Frontends(v, groups))
		}
		if o.Covers(at, addr, names...) {
			list = append(list, at)
		}
	}
	return list
}

// PerService expands an override into those that are stored: one for each service that it names and, for a
// group or a firewall mark, one for its first address. The latter survives a renaming of the group.
func (o ServerOrder) PerService(c *config.Config) (list []ServerOrder) {
	if o.Service == "" {
		return []ServerOrder{o}
	}
	for _, v := range c.VirtualServers {
		if len(CoveredServers(o, v, c.ServerGroups)) > 0 {
			names := vserver.Names(vserver.ServiceName(v), vserver.Frontends(v, c.ServerGroups))
			for _, name := range names[:min(2, len(names))] {
				one := o
				one.Service = name
				list = append(list, one)
			}
		}
	}
	return list
}

// ServerOrders replaces the list of overrides.
type ServerOrders struct{ List []ServerOrder }

// TakesOut reports whether the override keeps new clients from the server. o may be nil.
func (o *ServerOrder) TakesOut() bool {
	return o != nil && (o.Mode != "ready" || o.Weight != nil && *o.Weight == 0)
}

// String describes the override for logs and status: "drain, by root, kernel update".
func (o *ServerOrder) String() string {
	text := o.Mode
	if o.Weight != nil {
		text = fmt.Sprintf("weight %d", *o.Weight)
	}
	if o.Local {
		text += " (local)"
	}
	text += ", by " + o.By
	if o.Why != "" {
		text += ", " + o.Why
	}
	return text
}

func (ServerOrders) event() {}
