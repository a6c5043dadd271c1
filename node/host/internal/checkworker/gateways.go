package checkworker

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"quorate/internal/rules/fitness"
	"quorate/internal/rules/pathcheck"
	"quorate/node"
	"quorate/node/host/clock"
	"quorate/node/host/internal/gateway"
)

// gateways watches the default routes of a cluster member.
type gateways struct {
	families [2]gatewayWatch // IPv4, IPv6
	held     addrSet         // as the machines know it; nil before the first time
	peers    peerRoutes
}

type gatewayWatch struct {
	pathcheck.Gateway
	looking bool
	began   time.Duration // the last observation
}

// watchGateways starts the observations that are due.
func (w *worker) watchGateways() {
	g, now := &w.gateways, clock.Instant()
	if !w.cfg.Clustered() || !w.loop.Current().Cluster.ChecksPath() || !w.vips.watched {
		w.stopGateways()
		return
	}
	if w.vips.here == nil {
		return
	}
	if g.held == nil || !maps.Equal(g.held, w.vips.here) {
		for k := range g.families {
			g.families[k].Hold(now, len(w.vips.here) > 0, g.held == nil)
		}
		g.held = w.vips.here
		w.tellFitness()
	}
	for k := range g.families {
		if f := &g.families[k]; !w.path.families[k == 1] && f.Known() != (pathcheck.Route{}) { // its last VIP was deleted
			f.Record(now, pathcheck.Observation{Unrelated: true})
		}
	}
	w.shareRoutes(true)
	w.startObservations()
	w.rememberPath()
}

func (w *worker) stopGateways() {
	reported := w.gateways.held != nil || len(w.gateways.conditions()) > 0
	if w.gateways = (gateways{}); reported {
		w.tellFitness()
	}
}

func (w *worker) startObservations() {
	g, now := &w.gateways, clock.Instant()
	if g.held == nil {
		return
	}
	for k := range g.families {
		f := &g.families[k]
		plan := f.Next()
		if f.looking || now < f.began+plan.Pause*3/4 || !w.path.families[k == 1] { // housekeeping may come slightly early
			continue
		}
		f.looking, f.began = true, now
		held, look := g.held, w.gatewayLook(k, plan)
		go func() {
			w.observeGateway(f, held, look)
			w.loop.Do(func() { w.keepPace(f) })
		}()
	}
}

// keepPace times the next observation of a suspect gateway. Unanswered pings fill most of a housekeeping period, so
// after a short stall the next period would be missed, and the failover would come a second later.
func (w *worker) keepPace(f *gatewayWatch) {
	if pause := f.Next().Pause; pause < pathcheck.Round {
		time.AfterFunc(f.began+pause-clock.Instant(), func() { w.loop.Do(w.startObservations) })
	}
}

func (w *worker) gatewayLook(family int, plan pathcheck.Plan) gateway.Look {
	devices := w.path.devices
	return gateway.Look{Six: family == 1, Known: w.gateways.families[family].Known(), Plan: plan, Holds: w.gateways.held.has,
		Related: func(r pathcheck.Route) bool { return devices[r.Gateway] == "" && len(behind(devices, r)) > 0 }}
}

// behind returns the VIPs whose replies take a route.
func behind(devices map[netip.Addr]string, r pathcheck.Route) (vips []netip.Addr) {
	for vip, dev := range devices {
		if dev == r.Dev && vip.Is6() == r.Gateway.Is6() {
			vips = append(vips, vip)
		}
	}
	return vips
}

// observeGateway makes an observation, or returns nil. It is recorded unless the host's VIPs have changed meanwhile.
func (w *worker) observeGateway(f *gatewayWatch, held addrSet, look gateway.Look) *pathcheck.Observation {
	began := clock.Instant()
	o, err := look.Observe(w.loop.Context())
	o.Began = began
	w.loop.Do(func() {
		if f.looking = false; err != nil || w.gateways.held == nil || !maps.Equal(held, w.vips.here) {
			return
		}
		was, wasFaulty := f.Fault()
		f.Record(clock.Instant(), o)
		w.tellFitness()
		c, faulty := f.Fault()
		if wasFaulty && !faulty {
			w.path.tracker.DiscardFailures()
		}
		if c != was {
			w.rememberPath() // before an operator can react with an upgrade
			w.loop.StatusChanged()
		}
	})
	if err != nil {
		w.cfg.Log.Debug("cannot check the gateway", "error", err)
		return nil
	}
	return &o
}

func (g *gateways) conditions() (list []node.Condition) {
	for k := range g.families {
		if c, is := g.families[k].Fault(); is {
			list = append(list, c)
		}
	}
	return list
}

// addTo makes the host unfit for the instances behind a failed gateway.
func (g *gateways) addTo(r *fitness.Report, path *dataPath) {
	for k := range g.families {
		if suspect := g.families[k].Suspect(); suspect != "" {
			for _, vip := range behind(path.devices, g.families[k].Known()) {
				r.Update(path.instances[vip], func(f *fitness.Facts) { f.Suspect = suspect })
			}
		}
		fault, route := g.families[k].Doubt()
		if c, is := g.families[k].Fault(); is {
			fault, route = string(c.Case), g.families[k].Known()
		}
		if fault == "" {
			continue
		}
		vips := behind(path.devices, route)
		slices.SortFunc(vips, netip.Addr.Compare)
		for _, vip := range vips {
			r.Update(path.instances[vip], func(f *fitness.Facts) { f.Host.Add(fault) })
		}
	}
}
