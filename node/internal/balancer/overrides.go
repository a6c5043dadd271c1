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
	"quorate/node/internal/event"
	"quorate/node/internal/vserver"
)

// overrides applies operators' ServerOrders to the real servers, and ends drains.
type overrides struct {
	out         *outbox
	pools       *pools
	lowered     *lowered
	readTableBy func(time.Duration) // requests connection counts for finishDrains
	list        []event.ServerOrder
	drains      []drain
}

// set replaces the list of overrides.
func (o *overrides) set(services []*service, list []event.ServerOrder) {
	type change struct {
		server int
		to     *event.ServerOrder
	}
	o.list = list
	for _, v := range services {
		names := o.namesOf(v)
		var changes []change
		for k, r := range each(v.servers) {
			to := findOverride(list, r.endpoint(), names)
			expired := to == nil && !hasEffect(r.override)
			if !sameOverride(r.override, to) && !expired {
				changes = append(changes, change{k, to})
			} else {
				r.override = to // an adopted override has the same effect, but is no longer local
			}
		}
		// Returning servers come first, so the service does not lose its quorum in between.
		slices.SortStableFunc(changes, func(a, b change) int {
			return cmp.Compare(poolOrder(a.to).Mode, poolOrder(b.to).Mode)
		})
		for _, c := range changes {
			o.apply(v, c.server, c.to)
		}
		if len(changes) > 0 {
			o.pools.settle(v, "")
		}
	}
}

// apply sets a server's override, or clears it if to is nil.
func (o *overrides) apply(v *service, k int, to *event.ServerOrder) {
	r := &v.servers[k]
	if r.lowered != nil || !to.TakesOut() && v.pool.Line(o.out.now, k).Weight > 0 {
		r.reclaimed = o.lowered.reclaim()
	}
	r.override, r.drained = to, false
	o.drains = slices.DeleteFunc(o.drains, func(d drain) bool { return d.service == v && d.server == k })
	v.pool.Step(o.out.now, checker.Ordered{Server: k, Order: poolOrder(to)})
	if r.draining() {
		o.drains = append(o.drains, drain{service: v, server: k, since: o.out.now})
		o.poll()
	}
	en := event.Entry{Instance: v.name, Event: event.EventServerReady, Detail: r.name() + " is controlled by " +
		"its health checks again"}
	if to != nil {
		en.Event, en.Detail = event.EventKind("server."+to.Mode), r.name()+": "+to.String()
	}
	o.out.Report(en)
}

// reconfigure moves drains to the new services, with their start times. After a restart they start now.
func (o *overrides) reconfigure(services []*service, d *diff) {
	before := slices.Clone(o.drains)
	o.drains = slices.DeleteFunc(o.drains, func(x drain) bool { return d.removes(x.service) })
	for _, a := range d.added {
		for k, r := range each(a.servers) {
			if !r.draining() {
				continue
			}
			moved := drain{since: o.out.now}
			for _, x := range before {
				if x.service == a.old && x.server == a.oldIndex[k] {
					moved = x
				}
			}
			moved.service, moved.server = a.service, k
			o.drains = append(o.drains, moved)
		}
	}
	slices.SortStableFunc(o.drains, func(a, b drain) int {
		return cmp.Or(fileOrder(a.service, b.service), cmp.Compare(a.server, b.server))
	})
	o.poll()
	if len(o.list) > 0 {
		o.set(services, o.list) // a service may have a new name or address
	}
}

// namesOf returns the names that overrides may use for a service, if there are any overrides.
func (o *overrides) namesOf(v *service) []string {
	if len(o.list) == 0 {
		return nil
	}
	return vserver.Names(v.name, v.frontends)
}

// findOverride returns the last override for a server of the service with these names, or nil.
func findOverride(list []event.ServerOrder, server netip.AddrPort, names []string) *event.ServerOrder {
	if len(list) == 0 {
		return nil
	}
	endpoint, addr := server.String(), server.Addr().String()
	for k := len(list) - 1; k >= 0; k-- {
		if list[k].Covers(endpoint, addr, names...) {
			return &list[k]
		}
	}
	return nil
}

func sameOverride(a, b *event.ServerOrder) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.Time.Equal(b.Time) && a.Mode == b.Mode
}

// hasEffect is false for nil, and for an override that only cancels an older one.
func hasEffect(o *event.ServerOrder) bool { return o != nil && (o.Mode != "ready" || o.Weight != nil) }

func poolOrder(o *event.ServerOrder) (out checker.Order) {
	if o == nil {
		return out
	}
	out.Mode = event.ServerModes[o.Mode]
	if o.Weight != nil {
		out.Weight = checker.Weight{Sets: true, N: *o.Weight}
	}
	return out
}

// OverrideTargets lists the servers that an override applies to, as "tcp 192.168.2.240:80 >
// 192.168.2.221:80". The override may name the service without its protocol.
func OverrideTargets(c *config.Config, o event.ServerOrder) (list []string) {
	for _, v := range c.VirtualServers {
		for _, server := range event.CoveredServers(o, v, c.ServerGroups) {
			list = append(list, vserver.ServiceName(v)+serverSeparator+server)
		}
	}
	return list
}

// LintOverrides warns about servers that an override keeps out of a service, and that the next
// configuration puts back because the service has both a new name and a new address.
func LintOverrides(prev, next *config.Config, list []event.ServerOrder) (found config.Diagnostics) {
	if len(list) == 0 {
		return nil
	}
	// visit calls f for each real server of the services that c has and other does not.
	visit := func(c, other *config.Config, f func(*config.VirtualServer, netip.AddrPort, *event.ServerOrder)) {
		common := map[string]bool{}
		for _, v := range other.VirtualServers {
			common[vserver.ServiceName(v)] = true
		}
		for _, v := range c.VirtualServers {
			if name := vserver.ServiceName(v); !common[name] {
				names := vserver.Names(name, vserver.Frontends(v, c.ServerGroups))
				for _, r := range v.RealServers {
					server := vserver.Endpoint(v, r)
					f(v, server, findOverride(list, server, names))
				}
			}
		}
	}
	type orphan struct {
		service  string
		override *event.ServerOrder
	}
	orphans := map[netip.Addr]orphan{}
	visit(prev, next, func(v *config.VirtualServer, server netip.AddrPort, o *event.ServerOrder) {
		if o.TakesOut() {
			orphans[server.Addr()] = orphan{vserver.ServiceName(v), o}
		}
	})
	visit(next, prev, func(v *config.VirtualServer, server netip.AddrPort, o *event.ServerOrder) {
		old, orphaned := orphans[server.Addr()]
		if !orphaned || o != nil {
			return
		}
		mode := old.override.Mode
		if mode == "ready" { // with weight 0
			mode = "maint"
		}
		found = append(found, config.Diagnostic{Severity: config.Warning, Code: "order-ends",
			Pos: v.Pos, Keyword: "virtual_server",
			Message: fmt.Sprintf("real server %s is out of service (%s), but this virtual_server will "+
				"send it new connections. The override covers only service %s, which is not in the new "+
				"configuration",
				server, old.override, old.service),
			Hint: fmt.Sprintf("to keep the real server out of every service, run clusterctl rs %s %s",
				shellescape.Quote(mode), shellescape.Quote(server.Addr().String()))})
	})
	return found
}
