package checkworker

import (
	"context"
	"net/netip"
	"slices"

	"quorate/config"
	"quorate/internal/rules/pathcheck"
	"quorate/node/doctor"
	"quorate/node/host/examine"
	"quorate/node/host/internal/conntable"
	"quorate/node/host/internal/gateway"
	"quorate/node/host/internal/localport"
	"quorate/node/host/internal/nft"
	"quorate/node/host/internal/query"
	"quorate/node/host/internal/refusal"
)

func (w *worker) examineHost(ctx context.Context, cfg *config.Config, a pathcheck.Examine, watchFirewall bool) {
	if watchFirewall {
		changes := nft.WatchChanges(ctx)
		w.loop.Do(func() { w.path.firewall = changes })
	}
	w.loop.Post(w.hostChecks(ctx, cfg, a))
}

// hostChecks runs doctor's data-path checks, and looks at the firewall and the local programs.
func (w *worker) hostChecks(ctx context.Context, cfg *config.Config, a pathcheck.Examine) pathcheck.Examined {
	result, _ := query.Guard(w.cfg.Log, func() (e pathcheck.Examined, _ error) {
		facts := examine.ClientFacts(ctx, cfg)
		findings, redirected := doctor.ClientPath(doctor.Case{Config: cfg}, facts)
		for _, f := range findings {
			e.Findings = append(e.Findings, pathcheck.Finding{Check: f.Check, Text: f.Found, VIP: f.VIP, Service: f.Service})
		}
		e.Restricted, e.Admissions = refusal.Find(facts, a, cfg.Global.Nftables.V)
		if len(cfg.Cluster.Probes)+len(a.TLS) > 0 {
			sockets := examine.Listening()
			for _, p := range cfg.Cluster.Probes {
				if !listens(sockets, p.V) && !slices.Contains(redirected, p.V) {
					e.Deaf = append(e.Deaf, p.V)
				}
			}
			for _, p := range a.TLS {
				if c, found := localport.Certificate(ctx, p, sockets); found {
					e.Certificates = append(e.Certificates, c)
				}
			}
		}
		e.Waiting = w.waitingConnections(a.Local)
		return e, nil
	})
	return result
}

func (w *worker) waitingConnections(services []netip.AddrPort) (list []pathcheck.Waiting) {
	if len(services) == 0 {
		return nil
	}
	cookies, err := conntable.FirstWaiting(services)
	if err != nil {
		w.cfg.Log.Debug("cannot tell whether the local programs accept connections", "error", err)
	}
	for _, t := range services {
		if cookie, waits := cookies[t]; waits {
			list = append(list, pathcheck.Waiting{Service: t, ID: cookie})
		}
	}
	return list
}

func listens(sockets []netip.AddrPort, service netip.AddrPort) bool {
	return slices.ContainsFunc(sockets, func(l netip.AddrPort) bool {
		return l.Port() == service.Port() && (l.Addr().IsUnspecified() || l.Addr().Unmap() == service.Addr())
	})
}

func (w *worker) testPorts(ctx context.Context, cfg *config.Config, a pathcheck.TestPorts) pathcheck.PortsTested {
	named, result := *cfg, pathcheck.PortsTested{ID: a.ID}
	named.VirtualServers, named.Cluster.Probes = nil, nil
	for _, service := range a.Services {
		named.Cluster.Probes = append(named.Cluster.Probes, config.Value[netip.AddrPort]{V: service, Set: true})
	}
	for _, peer := range a.Peers {
		if gateway.Reaches(ctx, peer) {
			result.Reached = append(result.Reached, peer.Gateway)
		}
	}
	result.Examined = w.hostChecks(ctx, &named, pathcheck.Examine{})
	for _, t := range a.Local {
		if localport.IsHung(ctx, t, examine.Listening()) {
			result.Waiting = append(result.Waiting, pathcheck.Waiting{Service: t})
		}
	}
	return result
}
