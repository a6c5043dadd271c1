package event

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"quorate/checker"
	"quorate/config"
	"quorate/ipvs"
	"quorate/node/internal/vserver"
)

// ServerOrder is what an operator wants of a real server, on all directors and until the next
// order.
type ServerOrder struct {
	// as status names it, or an address of it; empty: every service that has the server
	Service string `json:"service,omitempty"`
	// 192.168.2.221:80, or without a port every one of that address
	Server string    `json:"server"`
	Mode   string    `json:"mode"`             // ready, drain or maint
	Weight *int      `json:"weight,omitempty"` // instead of the configured one and those of checks
	By     string    `json:"by"`
	Why    string    `json:"why,omitempty"`
	Time   time.Time `json:"time"`
}

// Modes of a ServerOrder.
var serverModes = map[string]checker.Mode{"ready": checker.Ready, "drain": checker.Drain,
	"maint": checker.Maint}

// Check says what is wrong with an order.
func (o ServerOrder) Check() error {
	switch _, known := serverModes[o.Mode]; {
	case !known:
		return fmt.Errorf("invalid mode %q: must be ready, drain or maint", o.Mode)
	case o.Weight != nil && (*o.Weight < 0 || *o.Weight > ipvs.MaxWeight):
		return fmt.Errorf("weight %d is outside 0 to %d", *o.Weight, ipvs.MaxWeight)
	}
	return nil
}

// Covers reports whether an order is about a server ("192.168.2.221:80") of a service with these
// names.
func (o ServerOrder) Covers(server, addr string, names ...string) bool {
	return (o.Server == server || o.Server == addr) && (o.Service == "" ||
		slices.ContainsFunc(names, func(n string) bool { return slices.Contains(vserver.CallNames(n), o.Service) }))
}

func (o ServerOrder) Servers(v *config.VirtualServer, groups []*config.ServerGroup) (list []string) {
	var names []string
	for _, r := range v.RealServers {
		d := vserver.Destination(v, r)
		at, addr := netip.AddrPortFrom(d.Addr, d.Port).String(), d.Addr.String()
		if o.Server != at && o.Server != addr {
			continue
		}
		if names == nil {
			names = vserver.AllNames(vserver.ServiceName(v), vserver.Fronts(v, groups))
		}
		if o.Covers(at, addr, names...) {
			list = append(list, at)
		}
	}
	return list
}

// PerService makes of an order those that are kept: one for each service that it names and, if that
// is a group or a mark, one for its first address. So it goes on when a push renames the group.
func (o ServerOrder) PerService(c *config.Config) (list []ServerOrder) {
	if o.Service == "" {
		return []ServerOrder{o}
	}
	for _, v := range c.VirtualServers {
		if len(o.Servers(v, c.ServerGroups)) > 0 {
			names := vserver.AllNames(vserver.ServiceName(v), vserver.Fronts(v, c.ServerGroups))
			for _, name := range names[:min(2, len(names))] {
				one := o
				one.Service = name
				list = append(list, one)
			}
		}
	}
	return list
}

// ServerOrders are all that count from now on.
type ServerOrders struct{ List []ServerOrder }

// PoolOrder is what the pool is told.
func (o *ServerOrder) PoolOrder() (out checker.Order) {
	if o == nil {
		return out
	}
	out.Mode = serverModes[o.Mode]
	if o.Weight != nil {
		out.Weight = checker.Weight{Sets: true, N: *o.Weight}
	}
	return out
}

// Active reports whether there is an order that does not only end what an older one said.
func (o *ServerOrder) Active() bool { return o != nil && (o.Mode != "ready" || o.Weight != nil) }

// TakesOut reports whether a server gets no new clients by an order.
func (o *ServerOrder) TakesOut() bool {
	return o != nil && (o.Mode != "ready" || o.Weight != nil && *o.Weight == 0)
}

// String says it for logs and status: "drain, by root, kernel update".
func (o *ServerOrder) String() string {
	text := o.Mode
	if o.Weight != nil {
		text = fmt.Sprintf("weight %d", *o.Weight)
	}
	text += ", by " + o.By
	if o.Why != "" {
		text += ", " + o.Why
	}
	return text
}

func (ServerOrders) event() {}
