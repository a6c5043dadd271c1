package balancer

import (
	"net/netip"
	"reflect"
	"slices"
	"time"

	"quorate/checker"
	"quorate/config"
	"quorate/internal/rules/fitness"
	"quorate/node/internal/event"
)

// surveyPause is the least time between two surveys, each of which visits all services.
const surveyPause = 200 * time.Millisecond

// survey tells the elector which instances have services or real servers that fail on this director.
type survey struct {
	instances []*config.Instance
	byVIP     map[netip.Addr]string
	natUnit   []string // see findNATUnit; nil until it is needed
	noIPVS    bool
	due       bool
	next      time.Duration // not before
	told      *fitness.Report
}

func (s *survey) configure(c *config.Config) {
	s.instances, s.byVIP, s.natUnit, s.due = c.Instances, map[netip.Addr]string{}, nil, true
	for _, in := range c.Instances {
		for _, a := range in.Addresses() {
			s.byVIP[a.Prefix.Addr()] = in.Name
		}
	}
}

// updateFitness runs after the plan, so that a real server is in the kernel before it is reported as reachable.
func (s *Services) updateFitness() {
	_, noIPVS := s.table.Missing()
	v := &s.survey
	changed := s.pools.unsurveyed || noIPVS != v.noIPVS
	s.pools.unsurveyed, v.noIPVS = false, noIPVS
	v.due = (v.due || changed) && len(v.instances) > 0
	if at, ok := s.nextSurvey(); !ok || s.out.now < at {
		return
	}
	v.due, v.next = false, s.out.now+surveyPause
	report := v.run(s.services)
	if unchanged := v.told != nil && reflect.DeepEqual(*v.told, report); !unchanged {
		v.told = &report
		s.out.Emit(event.Fitness{Report: report})
	}
}

// nextSurvey returns when a survey is due. A director without peers has nobody to be compared with.
func (s *Services) nextSurvey() (time.Duration, bool) {
	return s.survey.next, s.survey.due && len(s.checks.peers.members.Names) > 1
}

func (s *survey) run(services []*service) (r fitness.Report) {
	for _, v := range services {
		f := v.faults()
		if s.noIPVS {
			f = fitness.Facts{Host: fitness.Names{List: []string{fitness.NoIPVS}}}
		} else if f.Servers.Len() == 0 {
			continue
		}
		for _, name := range s.instancesOf(v, services) {
			r.Update(name, func(all *fitness.Facts) { all.Add(f) })
		}
	}
	return r
}

// faults returns the real servers that this director cannot use. Those of a suspended service are not known.
func (v *service) faults() (f fitness.Facts) {
	if v.suspended {
		return f
	}
	for k, r := range each(v.servers) {
		if inMaintenance := poolOrder(r.override).Mode == checker.Maint; !inMaintenance && (!v.pool.Up(k) || r.failsHere()) {
			f.Servers.Add(r.name())
		}
	}
	if failing := f.Servers.Len(); failing > 0 && (failing >= len(v.servers) && v.pool.Kept() == 0 || !v.pool.Held()) {
		f.Services.Add(v.name)
	}
	return f
}

// failsHere reports whether this director's own check fails, even if the other directors outvote it.
func (r *server) failsHere() bool {
	for _, c := range each(r.checks) {
		if c.shared != nil && c.shared.voted && !c.shared.own.Up {
			return true
		}
	}
	return false
}

// instancesOf returns the instances whose owner serves v. A firewall mark may match any VIP.
func (s *survey) instancesOf(v *service, services []*service) (names []string) {
	for _, f := range v.frontends {
		if name, found := s.byVIP[f.Addr]; (found || f.FWMark != 0) && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	if !slices.ContainsFunc(v.cfg.RealServers, isNAT) {
		return names
	}
	if s.natUnit == nil {
		s.natUnit = s.findNATUnit(services)
	}
	if slices.ContainsFunc(names, func(name string) bool { return slices.Contains(s.natUnit, name) }) {
		return s.natUnit
	}
	return names
}

func isNAT(r *config.RealServer) bool { return r.LBKind.V == "NAT" }

// findNATUnit returns the instances with NAT services and those with the real servers' gateways, if there is such a
// gateway. They must be fit together even without a sync group: if only some moved, replies would miss the owner.
func (s *survey) findNATUnit(services []*service) []string {
	networks, served, unit := map[netip.Prefix]bool{}, map[netip.Addr]bool{}, map[string]bool{}
	for _, v := range services {
		nat := false
		for _, r := range v.cfg.RealServers {
			if isNAT(r) {
				networks[networkOf(r.Addr.V)], nat = true, true
			}
		}
		for _, f := range v.frontends {
			served[f.Addr] = true
			unit[s.byVIP[f.Addr]] = unit[s.byVIP[f.Addr]] || nat
		}
	}
	isGateway := func(a config.Address) bool {
		for network := range networks {
			if network.Overlaps(a.Prefix) {
				return !served[a.Prefix.Addr()]
			}
		}
		return false
	}
	names, gateways := []string{}, 0
	for _, in := range s.instances {
		gateway := slices.ContainsFunc(in.Addresses(), isGateway)
		if gateway || unit[in.Name] {
			names = append(names, in.Name)
		}
		if gateway && !unit[in.Name] {
			gateways++
		}
	}
	if gateways == 0 {
		return []string{}
	}
	return names
}
