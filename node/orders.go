package node

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"al.essio.dev/pkg/shellescape"

	"quorate/checker"
	"quorate/config"
	"quorate/ipvs"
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
		slices.ContainsFunc(names, func(n string) bool { return slices.Contains(callNames(n), o.Service) }))
}

// ServersOf lists whom an order is about, as "tcp 192.168.2.240:80 > 192.168.2.221:80". The
// service may be named without its protocol.
func ServersOf(c *config.Config, o ServerOrder) (list []string) {
	for _, v := range c.VirtualServers {
		for _, at := range o.serversOf(v, c.ServerGroups) {
			list = append(list, ServiceName(v)+idServer+at)
		}
	}
	return list
}

func (o ServerOrder) serversOf(v *config.VirtualServer, groups []*config.ServerGroup) (list []string) {
	var names []string
	for _, r := range v.RealServers {
		d := wantedDestination(v, r)
		at, addr := netip.AddrPortFrom(d.Addr, d.Port).String(), d.Addr.String()
		if o.Server != at && o.Server != addr {
			continue
		}
		if names == nil {
			names = allNames(ServiceName(v), fronts(v, groups))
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
		if len(o.serversOf(v, c.ServerGroups)) > 0 {
			names := allNames(ServiceName(v), fronts(v, c.ServerGroups))
			for _, name := range names[:min(2, len(names))] {
				one := o
				one.Service = name
				list = append(list, one)
			}
		}
	}
	return list
}

// JudgeOrders warns of servers that an order keeps from the clients of a service, and that get them
// by a new file: it has that service under another name and address, so that nobody knows it again.
func JudgeOrders(was, is *config.Config, list []ServerOrder) (found config.Diagnostics) {
	type ending struct {
		service string
		order   *ServerOrder
	}
	before, stays, ends := map[string]bool{}, map[string]bool{}, map[netip.Addr]ending{}
	for _, v := range is.VirtualServers {
		stays[ServiceName(v)] = true
	}
	for _, v := range was.VirtualServers {
		s := newService(v)
		s.fronts, before[s.name] = fronts(v, was.ServerGroups), true
		for _, r := range s.servers {
			if o := find(list, r, s.names(list)); !stays[s.name] && o.TakesOut() {
				ends[r.cfg.Addr.V] = ending{s.name, o}
			}
		}
	}
	for _, v := range is.VirtualServers {
		if len(ends) == 0 || before[ServiceName(v)] {
			continue
		}
		s := newService(v)
		s.fronts = fronts(v, is.ServerGroups)
		for _, r := range s.servers {
			e, ended := ends[r.cfg.Addr.V]
			if !ended || find(list, r, s.names(list)) != nil {
				continue
			}
			mode := e.order.Mode
			if mode == "ready" { // with weight 0
				mode = "maint"
			}
			found = append(found, config.Diagnostic{Severity: config.Warning, Code: "order-ends",
				Pos: v.Pos, Keyword: "virtual_server",
				Message: fmt.Sprintf("%s will receive new connections again, because its override (%s) "+
					"applies only to %s, which this configuration removes",
					r.name(), e.order, e.service),
				Hint: fmt.Sprintf("to keep it out of every service: clusterctl rs %s %s", shellescape.Quote(mode),
					shellescape.Quote(r.cfg.Addr.V.String()))})
		}
	}
	return found
}

// ServerOrders are all that count from now on.
type ServerOrders struct{ List []ServerOrder }

func (ServerOrders) event() {}

// How long the clients of a drained server may stay, and how often their number is looked at.
const (
	drainLimit = 15 * time.Minute
	drainLook  = 5 * time.Second
)

// draining is a server that gets no new clients and loses its line when the last one has gone.
type draining struct {
	service *service
	server  int
	since   time.Duration
}

// order applies the operators' orders to every server that they are, or were, about.
func (s *Services) order(list []ServerOrder) {
	s.orders = list
	for _, v := range s.services {
		names := v.names(list)
		type change struct {
			server int
			is     *ServerOrder
		}
		var changes []change
		for k, r := range v.servers {
			was, is := r.order, find(list, r, names)
			if same := was == nil && is == nil || was != nil && is != nil && was.Time.Equal(is.Time) &&
				was.Mode == is.Mode; !same {
				changes = append(changes, change{k, is})
			}
		}
		// Those that come back are first: the service shall not lose its quorum in between.
		slices.SortStableFunc(changes, func(a, b change) int {
			return cmp.Compare(a.is.order().Mode, b.is.order().Mode)
		})
		for _, c := range changes {
			k, r, is := c.server, v.servers[c.server], c.is
			s.obey(v, k, is)
			en := Entry{Instance: v.name, Event: EventServerReady, Detail: r.name() +
				" follows its health checks again"}
			if is != nil {
				en = Entry{Instance: v.name, Event: EventKind("server." + is.Mode), Detail: r.name() + ": " +
					is.String()}
			}
			s.report(en)
		}
		if len(changes) > 0 {
			s.pooled(v, "")
		}
	}
}

// obey applies one order, nil for none.
func (s *Services) obey(v *service, k int, o *ServerOrder) {
	s.draining = slices.DeleteFunc(s.draining,
		func(d draining) bool { return d.service == v && d.server == k })
	v.servers[k].order = o
	v.servers[k].drained = false
	v.pool.Step(s.now, checker.Ordered{Server: k, Order: o.order()})
	if o != nil && o.Mode == "drain" {
		s.draining = append(s.draining, draining{v, k, s.now})
		s.readDue = min(s.readDue, s.now+drainLook)
	}
}

// drainAgain goes on with the servers of new services that are drained, since when they were
// before, or from now on after a restart.
func (s *Services) drainAgain(fresh []*service, before []draining) {
	for _, v := range fresh {
		for k, r := range v.servers {
			if r.order == nil || r.order.Mode != "drain" || r.drained {
				continue
			}
			d := draining{v, k, s.now}
			for _, old := range before {
				if old.service.pool == v.pool && k < len(v.was) && v.was[k] == old.server {
					d.since = old.since
				}
			}
			s.draining = append(s.draining, d)
		}
		v.was = nil
	}
	slices.SortStableFunc(s.draining, func(a, b draining) int {
		return cmp.Or(inFile(a.service, b.service), cmp.Compare(a.server, b.server))
	})
	if len(s.draining) > 0 {
		s.readDue = min(s.readDue, s.now+drainLook)
	}
}

// order is what the pool is told.
func (o *ServerOrder) order() (out checker.Order) {
	if o == nil {
		return out
	}
	out.Mode = serverModes[o.Mode]
	if o.Weight != nil {
		out.Weight = checker.Weight{Sets: true, N: *o.Weight}
	}
	return out
}

// says reports whether there is an order that does not only end what an older one said.
func (o *ServerOrder) says() bool { return o != nil && (o.Mode != "ready" || o.Weight != nil) }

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

// find returns the last order about a server of a service with these names; nil if there is none.
func find(list []ServerOrder, r *server, names []string) *ServerOrder {
	if len(list) == 0 {
		return nil
	}
	at, addr := r.name(), r.cfg.Addr.V.String()
	for k := len(list) - 1; k >= 0; k-- {
		if list[k].Covers(at, addr, names...) {
			return &list[k]
		}
	}
	return nil
}

// names are those by which orders may name a service.
func (s *service) names(orders []ServerOrder) []string {
	if len(orders) == 0 {
		return nil
	}
	return allNames(s.name, s.fronts)
}

// drain takes servers out whose clients have gone, or have had their time.
func (s *Services) drain(t ipvs.Table) {
	for _, d := range slices.Clone(s.draining) {
		r := d.service.servers[d.server]
		var conns uint32
		for _, f := range d.service.fronts {
			e, _ := t.Get(f.Key)
			for _, x := range e.Destinations {
				if x.Addr == r.cfg.Addr.V && x.Port == r.port {
					conns += x.ActiveConns
					if f.Protocol != ipvs.TCP { // only TCP says when a client has finished
						conns += x.InactiveConns
					}
				}
			}
		}
		if conns > 0 && s.now-d.since < drainLimit {
			continue
		}
		detail := r.name() + " has no connections left"
		if conns > 0 {
			detail = fmt.Sprintf("%s still has %d connections after %v; dropping them",
				r.name(), conns,
				drainLimit)
		}
		s.report(Entry{Instance: d.service.name, Event: EventServerDrained, Detail: detail})
		r.drained = true
		s.draining = slices.DeleteFunc(s.draining, func(o draining) bool { return o == d })
		d.service.pool.Step(s.now,
			checker.Ordered{Server: d.server, Order: checker.Order{Mode: checker.Maint}})
		s.pooled(d.service, "")
	}
}
