package checkworker

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"

	"quorate/config"
	"quorate/internal/rules/fitness"
	"quorate/internal/rules/pathcheck"
	"quorate/node/doctor"
	"quorate/node/host/clock"
	"quorate/node/host/examine"
	"quorate/node/host/internal/gateway"
	"quorate/node/host/internal/loop"
	"quorate/node/host/internal/synprobe"
)

// testShare spaces the host checks of tests by this multiple of a run's duration. In between, the last result counts.
const testShare = 10

// testResults is what the host has shown for a list of fitness.Test.
type testResults struct {
	gateways [2]*pathcheck.Observation // nil if there was none
	// The rest is for tests of services.
	reached   map[netip.Addr]bool // by Test.Peer
	listening []netip.AddrPort
	filtered  []doctor.Finding
	clients   sync.Map // the services to which one has connected
}

// examineServices looks for what would keep this host from serving the ports that some tests name.
func (r *testResults) examineServices(ctx context.Context, cfg *config.Config, devices map[netip.Addr]string, tests []fitness.Test) {
	named := *cfg // the host checks know no ports of built-in checks
	named.VirtualServers, named.Cluster.Probes = nil, nil
	r.reached = map[netip.Addr]bool{}
	for _, t := range tests {
		if !t.Service().IsValid() || t.Clients {
			continue
		}
		named.Cluster.Probes = append(named.Cluster.Probes, config.Value[netip.AddrPort]{V: t.Service(), Set: true})
		if _, asked := r.reached[t.Peer]; !asked && t.Peer.IsValid() {
			r.reached[t.Peer] = gateway.Reaches(ctx, devices[t.Service().Addr()], t.Peer)
		}
	}
	if len(named.Cluster.Probes) > 0 {
		r.listening, r.filtered = examine.Listening(), examine.DataPath(ctx, &named)
	}
}

// answerTests looks at the host and its gateways at once, and then judges each test.
func (w *worker) answerTests(q inquiry) {
	var (
		found testResults
		wg    sync.WaitGroup
	)
	cfg, now, d := w.loop.Current(), clock.Instant(), &w.path
	for _, t := range q.Tests {
		if t.Clients {
			wg.Go(func() { w.listenForClients(t.Service(), &found) })
		}
	}
	ofHost := slices.ContainsFunc(q.Tests, func(t fitness.Test) bool { return !t.Clients })
	if ofHost && d.examines(cfg) && !d.examining && now >= d.testFrom {
		d.examining = true
		wg.Go(func() { w.examinePath(cfg, false) })
	}
	for k := range w.gateways.families {
		if f := &w.gateways.families[k]; ofHost && f.Known() != (pathcheck.Route{}) {
			f.began = now
			look, held := w.gatewayLook(k, pathcheck.TestPlan), w.gateways.held
			wg.Go(func() { found.gateways[k] = w.observeGateway(f, held, look) })
		}
	}
	devices := d.devices
	go func() {
		found.examineServices(w.loop.Context(), cfg, devices, q.Tests)
		wg.Wait()
		q.reply(loop.Call(w.loop.Context(), w.loop, func() (verdicts []fitness.Verdict) {
			for _, t := range q.Tests {
				verdicts = append(verdicts, w.judge(cfg, t, &found))
			}
			return verdicts
		}), nil)
	}()
}

func (w *worker) listenForClients(service netip.AddrPort, found *testResults) {
	watch := synprobe.Watch{Six: service.Addr().Is6(), Port: service.Port(), For: 2 * time.Second,
		Serves: func(a netip.Addr) bool { return a == service.Addr() }}
	if connect, err := watch.Connects(); connect {
		found.clients.Store(service, true)
	} else if err != nil {
		w.cfg.Log.Debug("cannot look for clients", "service", service, "error", err)
	}
}

func (w *worker) judge(cfg *config.Config, t fitness.Test, found *testResults) fitness.Verdict {
	if _, connect := found.clients.Load(t.Service()); t.Clients && connect {
		return fitness.Fit
	} else if t.Clients {
		return fitness.Unknown
	}
	d := &w.path
	concerns := func(vip netip.Addr) bool { return !vip.IsValid() || slices.Contains(t.Instances, d.instances[vip]) }
	if slices.ContainsFunc(d.blocks, func(f doctor.Finding) bool { return concerns(f.VIP) }) {
		return fitness.Unfit
	}
	hasGateway := false
	for k, o := range found.gateways {
		g := &w.gateways.families[k]
		if g.Known() == (pathcheck.Route{}) || !slices.ContainsFunc(behind(d.devices, g.Known()), concerns) {
			continue
		}
		if hasGateway = true; o == nil {
			return fitness.Untested
		} else if v := g.Judge(t.Finding, *o); v != fitness.Fit {
			return v
		}
	}
	switch service := t.Service(); {
	case cfg != w.loop.Current() || d.examines(cfg) && d.examining:
		return fitness.Untested
	case fitness.OfLink(t.Finding) && !hasGateway:
		return fitness.Unknown
	case t.Peer.IsValid() && !found.reached[t.Peer]:
		return fitness.Unknown
	case service.IsValid():
		return w.judgeService(service, found)
	}
	return fitness.Fit
}

// judgeService says whether this host could serve a port.
func (w *worker) judgeService(service netip.AddrPort, found *testResults) fitness.Verdict {
	if verdict, balanced := w.machine.WouldServe(service, w.path.tracker.FailsSince(service)); balanced {
		return verdict
	}
	filtered := slices.ContainsFunc(found.filtered, func(f doctor.Finding) bool { return f.VIP == service.Addr() })
	if !filtered && listens(found.listening, service) {
		return fitness.Fit
	}
	return fitness.Unfit
}

func listens(sockets []netip.AddrPort, service netip.AddrPort) bool {
	return slices.ContainsFunc(sockets, func(l netip.AddrPort) bool {
		return l.Port() == service.Port() && (l.Addr().IsUnspecified() || l.Addr().Unmap() == service.Addr())
	})
}
