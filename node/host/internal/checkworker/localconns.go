package checkworker

import (
	"net/netip"
	"slices"

	"quorate/config"
	"quorate/internal/rules/finishing"
	"quorate/internal/rules/stranded"
	"quorate/node/host/internal/conntable"
	"quorate/node/host/internal/query"
)

// answerLocalConns counts the connections that a move would take from this host's programs, for one query at
// a time.
func (w *worker) answerLocalConns(q inquiry, cfg *config.Config) {
	if cfg == nil || !w.cfg.Clustered() { // drain_connections would be no remedy
		q.reply([]finishing.Count{}, nil)
		return
	}
	w.conns.Lock()
	defer w.conns.Unlock()
	q.reply(query.Guard(w.cfg.Log, func() (any, error) { return countLocalConns(cfg) }))
}

// countLocalConns has an entry for each instance that may use drain_connections.
func countLocalConns(c *config.Config) ([]finishing.Count, error) {
	services, targets := drainableServices(c), conntable.Targets{Shared: sharedInterfaces(c)}
	sums := map[string]int{}
	count := func(service netip.AddrPort) { sums[services[service.Addr()].Instance]++ }
	err := conntable.Sockets(false, func(s conntable.Socket, _ *conntable.Progress) {
		local, remote := s.Local(), s.Remote()
		isSecondEnd := services.Has(remote) && remote.Compare(local) < 0 // of a client on this host
		if services.Has(local) && !isSecondEnd {
			count(local)
		}
	})
	if err != nil {
		return nil, err
	}
	err = conntable.Published(func(t conntable.Translated) {
		hasSocket := services.Has(t.Target)
		if services.Has(t.Service) && !hasSocket && targets.IsHere(t.Target.Addr()) {
			count(t.Service)
		}
	})
	covered := map[string]bool{}
	for _, v := range services {
		covered[v.Instance] = true
	}
	counts := []finishing.Count{}
	for _, in := range c.Instances {
		if covered[in.Name] {
			counts = append(counts, finishing.Count{Instance: in.Name, Connections: sums[in.Name],
				Drains: c.Cluster.DrainTime(in.Name) > 0})
		}
	}
	return counts, err
}

// drainableServices returns what release_clients would cover if it were on for all instances, except those
// that follow a primary.
func drainableServices(c *config.Config) stranded.Services {
	all, following := *c, c.PrimaryFollowers()
	all.Cluster.ReleaseClients = []config.ForInstances{{Value: "on"}}
	all.Instances = slices.DeleteFunc(slices.Clone(c.Instances),
		func(in *config.Instance) bool { return following[in.Name] })
	services := stranded.Services{}
	for _, v := range stranded.SiteOf(&all).VIPs {
		services[v.Addr] = v
	}
	return services
}

// sharedInterfaces returns the value for conntable.Targets.
func sharedInterfaces(c *config.Config) (names []string) {
	for _, in := range c.Instances {
		names = append(names, in.Interface.V)
		for _, a := range in.Addresses() {
			names = append(names, a.Dev)
		}
	}
	return names
}
