package balancer

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"quorate/config"
	"quorate/ipvs"
	"quorate/node/announce"
	"quorate/node/internal/balancer/reconcile"
	"quorate/node/internal/event"
)

// surveyInterval limits how often all services of the active-active VIPs are examined.
const surveyInterval = 100 * time.Millisecond

// routing connects an announce.Announcer to the services.
type routing struct {
	out     *outbox
	machine announce.Announcer
	vips    []activeVIP
	health  map[netip.Addr]announce.Health // as last reported

	// Each counts configurations: those applied, those sent to the kernel, and those it has completed.
	configured, planned, programmed uint64

	stale    bool // health may be outdated
	surveyAt time.Duration
}

// activeVIP is an active-active VIP with its IPVS services.
type activeVIP struct {
	addr      netip.Addr
	local     bool // it has scripts instead of services
	keys      []ipvs.Key
	services  []*service // one for each key
	skew      time.Duration
	detection time.Duration
}

func (r *routing) step(ev announce.Event) {
	r.machine.Step(r.out.now, ev)
	for _, a := range r.machine.Ready() {
		switch a := a.(type) {
		case announce.Publish:
			r.out.Emit(event.Publish{Topic: announce.Topic, Data: a.Data})
		case announce.Changed:
			r.out.Report(routeEntry(a))
		default:
			r.out.Emit(event.RoutingAction{Action: a})
		}
	}
}

func routeEntry(c announce.Changed) event.Entry {
	e := event.Entry{Instance: c.To.VIP.String(), From: string(c.From.State), To: string(c.To.State),
		Warn: c.To.State == announce.NoServers || c.To.State == announce.Degraded ||
			c.To.State == announce.CheckFailed || c.To.State == announce.CheckStale ||
			c.To.State == announce.Partial || c.To.State == announce.Unprogrammed || c.To.State == announce.Stopped}
	switch {
	case !c.To.Announced && c.From.Announced:
		e.Event, e.Detail = event.EventRouteWithdrawn, "route withdrawn"
	case !c.To.Announced:
		e.Event, e.Detail = event.EventRouteWithheld, "route not announced"
	case c.To.State == announce.Active:
		e.Event, e.Detail = event.EventRouteAnnounced, fmt.Sprintf("route announced with MED %d", c.To.MED)
	default:
		e.Event, e.Detail = event.EventRouteDemoted, fmt.Sprintf("route demoted to MED %d", c.To.MED)
	}
	e.Detail += ": this director " + c.To.Reason()
	return e
}

func (r *routing) configure(c *config.Config, services []*service) {
	r.step(announce.Configure{Config: c})
	if len(r.vips)+len(c.Cluster.ActiveVIPs()) > 0 {
		r.configured++
	}
	r.vips = nil
	index := map[netip.Addr]int{}
	for k, addr := range c.Cluster.ActiveVIPs() {
		r.vips, index[addr] = append(r.vips, activeVIP{addr: addr}), k
	}
	if len(r.vips) == 0 {
		r.report(nil)
		return
	}
	for _, v := range services {
		for _, f := range each(v.frontends) {
			if k, active := index[f.Addr]; active && f.FWMark == 0 {
				vip := &r.vips[k]
				vip.keys, vip.services = append(vip.keys, f.Key), append(vip.services, v)
				vip.skew = max(vip.skew, v.skew())
				vip.detection = max(vip.detection, vip.skew, v.detection())
			}
		}
	}
	for _, vip := range each(r.vips) {
		vip.local = len(vip.services) == 0 && len(c.RouteScripts(vip.addr)) > 0
	}
}

// balances reports whether IPVS serves some active-active VIP.
func (r *routing) balances() bool {
	return slices.ContainsFunc(r.vips, func(vip activeVIP) bool { return !vip.local })
}

// skew is how far apart two directors can reach the same verdict: one check interval, plus a margin for
// the report and for the stages of a push.
func (v *service) skew() (d time.Duration) {
	for c := range checksOf(v) {
		d = max(d, c.cfg.DelayLoop.V)
	}
	return d + 5*time.Second
}

// detection is how long a director can take to notice and report a dead server, also just after its start.
func (v *service) detection() (d time.Duration) {
	for c := range checksOf(v) {
		d = max(d, detectionTime(c.cfg)+max(c.cfg.Warmup.V-c.cfg.DelayLoop.V, 0))
	}
	return d + 2*time.Second
}

// missing counts the real servers that are down, or that only the other directors' votes keep up.
func (v *service) missing(voting bool) (n int) {
	if !voting && int(v.up) == len(v.servers) {
		return 0
	}
	for k, r := range each(v.servers) {
		fails := !v.pool.Up(k)
		for _, c := range each(r.checks) {
			fails = fails || c.shared != nil && c.shared.dissents
		}
		if fails && !r.override.TakesOut() {
			n++
		}
	}
	return n
}

// planDone notes that the services of the current configuration are on their way to the kernel.
func (r *routing) planDone() {
	if r.planned != r.configured {
		r.planned = r.configured
		r.out.Emit(event.TableBarrier{ID: r.planned})
	}
}

// update runs at the end of each step.
func (r *routing) update(table *reconcile.Reconciler, p *peers) {
	now := r.out.now
	if r.stale = len(r.vips) > 0; r.stale && now >= r.surveyAt {
		r.stale, r.surveyAt = false, now+surveyInterval
		// A table that is merely unreadable still forwards, so its health checks keep counting.
		_, missing := table.Missing()
		r.survey(table, missing || r.programmed == r.configured, p.enabled && p.alive(now) > 1)
	}
	if at, ok := r.machine.Deadline(); ok && now >= at {
		r.step(announce.Tick{})
	}
}

// survey reports the health of each VIP. Until the table is settled, a VIP with services keeps its last one.
func (r *routing) survey(table *reconcile.Reconciler, settled, voting bool) {
	health, refused := make(map[netip.Addr]announce.Health, len(r.vips)), table.RefusedServices()
	missing := map[*service]int{} // the VIPs of a group share a service
	for _, vip := range r.vips {
		if vip.local {
			health[vip.addr] = announce.Health{Local: true, Programmed: 1, Working: 1}
			continue
		}
		if !settled {
			if h, known := r.health[vip.addr]; known {
				health[vip.addr] = h
			}
			continue
		}
		h := announce.Health{Skew: vip.skew, Detection: vip.detection}
		for k, v := range vip.services {
			if !table.Manages(vip.keys[k]) || refused[vip.keys[k]] {
				continue
			}
			if _, counted := missing[v]; !counted {
				missing[v] = v.missing(voting)
			}
			h.Missing += missing[v]
			h.Partial = h.Partial || int(v.up) < len(v.servers)
			if h.Programmed++; !v.pool.Held() || v.unreachable(voting) {
				continue
			}
			if h.Working++; !v.confirmed() {
				h.Unchecked++
			}
		}
		health[vip.addr] = h
	}
	r.report(health)
}

func (r *routing) report(health map[netip.Addr]announce.Health) {
	if !maps.Equal(health, r.health) {
		r.health = health
		r.step(announce.Serving{VIPs: health})
	}
}

// confirmed reports whether some real server has passed its checks. Without alpha, all start as up.
func (v *service) confirmed() bool {
	for _, r := range each(v.servers) {
		passed := true
		for _, c := range each(r.checks) {
			passed = passed && (c.passed || c.skipped != nil || c.cfg.Told() || c.shared != nil && c.provenUp())
		}
		if passed {
			return true
		}
	}
	return v.up == 0 // the pool is in panic mode
}

// conditions lists the routes that a tracked script holds back. Status joins equal conditions of several
// directors, so the texts must not say "this director".
func (r *routing) conditions() (out []event.Condition) {
	st := r.machine.Status()
	if st == nil {
		return nil
	}
	for _, x := range st.Routes {
		c := event.Condition{Subject: x.VIP.String(), SinceAt: x.SinceAt, Reported: true}
		switch x.State {
		case announce.CheckFailed:
			c.Kind, c.Todo = event.EventRouteCheckFailed, "repair the service; the route returns when the script passes"
			c.Text = "vrrp_script " + x.Script + " fails (" + x.Detail + ")"
		case announce.CheckStale:
			c.Kind, c.Todo = event.EventRouteCheckStale, "check journalctl -u clusterd: the vrrp worker runs the "+
				"script, so either that worker is not running (as with -C), or it cannot start the script"
			c.Text = "vrrp_script " + x.Script + " has no recent result"
		default:
			continue
		}
		if x.Announced {
			c.Text = "the route is demoted, because " + c.Text
		} else {
			c.Text = "the route is not announced, because " + c.Text
		}
		out = append(out, c)
	}
	return out
}

// Routing returns the BGP sessions and routes, or nil without a bgp block.
func (s *Services) Routing() *announce.Status { return s.routing.machine.Status() }
