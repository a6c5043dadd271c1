package balancer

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
	"quorate/node/internal/event"
	"quorate/node/internal/vserver"
)

// ServersOf lists whom an order is about, as "tcp 192.168.2.240:80 > 192.168.2.221:80". The
// service may be named without its protocol.
func ServersOf(c *config.Config, o event.ServerOrder) (list []string) {
	for _, v := range c.VirtualServers {
		for _, at := range o.Servers(v, c.ServerGroups) {
			list = append(list, vserver.ServiceName(v)+idServer+at)
		}
	}
	return list
}

// JudgeOrders warns of servers that an order keeps from the clients of a service, and that get them
// by a new file: it has that service under another name and address, so that nobody knows it again.
func JudgeOrders(was, is *config.Config, list []event.ServerOrder) (found config.Diagnostics) {
	type ending struct {
		service string
		order   *event.ServerOrder
	}
	before, stays, ends := map[string]bool{}, map[string]bool{}, map[netip.Addr]ending{}
	for _, v := range is.VirtualServers {
		stays[vserver.ServiceName(v)] = true
	}
	for _, v := range was.VirtualServers {
		s := newService(v)
		s.fronts, before[s.name] = vserver.Fronts(v, was.ServerGroups), true
		for _, r := range s.servers {
			if o := find(list, r, s.names(list)); !stays[s.name] && o.TakesOut() {
				ends[r.cfg.Addr.V] = ending{s.name, o}
			}
		}
	}
	for _, v := range is.VirtualServers {
		if len(ends) == 0 || before[vserver.ServiceName(v)] {
			continue
		}
		s := newService(v)
		s.fronts = vserver.Fronts(v, is.ServerGroups)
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
func (s *Services) order(list []event.ServerOrder) {
	s.orders = list
	for _, v := range s.services {
		names := v.names(list)
		type change struct {
			server int
			is     *event.ServerOrder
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
			return cmp.Compare(a.is.PoolOrder().Mode, b.is.PoolOrder().Mode)
		})
		for _, c := range changes {
			k, r, is := c.server, v.servers[c.server], c.is
			s.obey(v, k, is)
			en := event.Entry{Instance: v.name, Event: event.EventServerReady, Detail: r.name() +
				" follows its health checks again"}
			if is != nil {
				en = event.Entry{Instance: v.name, Event: event.EventKind("server." + is.Mode), Detail: r.name() + ": " +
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
func (s *Services) obey(v *service, k int, o *event.ServerOrder) {
	s.draining = slices.DeleteFunc(s.draining,
		func(d draining) bool { return d.service == v && d.server == k })
	v.servers[k].order = o
	v.servers[k].drained = false
	v.pool.Step(s.now, checker.Ordered{Server: k, Order: o.PoolOrder()})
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

// find returns the last order about a server of a service with these names; nil if there is none.
func find(list []event.ServerOrder, r *server, names []string) *event.ServerOrder {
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
func (s *service) names(orders []event.ServerOrder) []string {
	if len(orders) == 0 {
		return nil
	}
	return vserver.AllNames(s.name, s.fronts)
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
		s.report(event.Entry{Instance: d.service.name, Event: event.EventServerDrained, Detail: detail})
		r.drained = true
		s.draining = slices.DeleteFunc(s.draining, func(o draining) bool { return o == d })
		d.service.pool.Step(s.now,
			checker.Ordered{Server: d.server, Order: checker.Order{Mode: checker.Maint}})
		s.pooled(d.service, "")
	}
}
