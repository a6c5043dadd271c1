package balancer

import (
	"fmt"
	"net/netip"
	"slices"

	"quorate/checker"
	"quorate/config"
	"quorate/ipvs"
	"quorate/node/internal/event"
	"quorate/node/internal/vserver"
)

// configure applies a configuration. A service whose block is the same *config.VirtualServer as before
// is left alone and costs almost nothing: a file may have ten thousand, of which a reload changes one.
//
// In the other services, a check with unchanged parameters keeps its verdict and its timers. An edited
// check restarts from the old verdict, so a dead server gets no clients because its check was edited,
// and a live one loses them only after as many failures as the new check requires.
func (s *Services) configure(ev event.Configure) {
	now, cfg := s.out.now, ev.Config
	first := s.global == nil && !ev.None
	generation := int32(ev.Generation)
	if first {
		generation = 0 // nothing counts as added or edited
	}
	if ev.Reload {
		s.lowered.reloaded = s.lowered.reclaim()
	}
	if first || ev.Reload && len(s.lowered.limits) > 0 {
		s.table.Invalidate()
	}

	d := s.replaceServices(cfg)
	s.checks.remove(d)
	s.pools.remove(d)
	s.assignFrontends(cfg.ServerGroups, d)
	d.findPredecessors()
	if len(s.joined.left) > 0 {
		s.joined.mark(s.services)
	}
	starts := make([]pendingStart, 0, d.addedChecks)
	for _, a := range d.added {
		starts = s.adopt(a, starts)
	}
	s.pools.flaps.prune(s.byName)
	findTwins(s.services, d, starts)
	for _, c := range starts { // a twin's first probe waits for its leader's next one
		c.passed = c.awaited && c.leader != nil && c.leader.passed
	}
	s.checks.start(starts)
	s.view.configure(cfg, d, starts, generation)

	s.configured = !ev.None
	if s.configured {
		s.global, s.pools.notifier.global = &cfg.Global, &cfg.Global
		s.checks.peers.wantJudges = cfg.Global.SharedChecks.V
		s.tracking.configure(cfg, s.services)
		s.routing.configure(cfg, s.services)
		s.checks.watchReach(&s.tracking, &s.routing)
	}
	s.expiry.setting = cfg.Global.LVSExpireNoDest
	s.connSync.configure(cfg)
	s.survey.configure(cfg)
	s.hashOrder.active = cfg.Cluster.ActiveVIPs()
	s.checks.watchTrackers(cfg, s.services)
	s.vips.watch(&s.out, s.services, s.routing.machine.Watched())
	s.pools.uplinks.watch(&s.out, s.services)
	sharingChanged := s.checks.updateSharing(s.services)
	if first {
		s.checks.down.Reset()
	}
	for _, a := range d.added {
		for c := range checksOf(a.service) {
			s.checks.timers.update(c)
			if s.configured {
				s.checks.updateDown(c)
			}
		}
		a.configurePool(now, a.oldIndex, s.joined.has(a.service) && !s.joined.usesSorry(a.service))
	}
	s.table.Configure(now, s.configured, len(s.services) > 0)

	s.out.Report(event.Entry{Event: event.EventConfigApplied, Generation: ev.Generation, Facts: event.WithCase(event.CaseChecker),
		Detail: fmt.Sprintf("%s: %d virtual servers, %d checks", ev, len(s.services), s.checks.total)})
	for _, a := range d.added {
		s.pools.settle(a.service, "")
	}
	slices.SortFunc(s.pools.timed, fileOrder)
	slices.SortFunc(s.pools.doubts.services, fileOrder)
	s.overrides.reconfigure(s.services, d)
	if first {
		s.pools.notifier.starting(slices.DeleteFunc(slices.Clone(s.services), s.joined.has))
	}
	s.joined.table = nil
	if sharingChanged {
		s.checks.refresh(s.services...)
		return
	}
	for _, a := range d.added {
		s.checks.refresh(a.service)
	}
}

// diff is what a configuration does to the services. An edited block is both removed and added.
type diff struct {
	added       []*addition // in file order
	addedChecks int
	removed     map[string]*service // by name
	reordered   bool                // the unchanged services are in a different order
	renumbered  bool                // an unchanged service has a different index
}

// addition is a new service, with the one that it replaces.
type addition struct {
	*service
	old      *service // nil: none
	oldIndex []int    // the index in old.servers of each server, or -1; nil without old
}

// oldServer returns the server that the k-th one replaces, or nil.
func (a *addition) oldServer(k int) *server {
	if a.old == nil || a.oldIndex[k] < 0 {
		return nil
	}
	return &a.old.servers[a.oldIndex[k]]
}

func (d *diff) removes(v *service) bool { return d.removed[v.name] == v }

// replaceServices builds the new list of services.
func (s *Services) replaceServices(c *config.Config) *diff {
	// Only the services between the common head and tail of both lists need a lookup.
	old, next, head, tail := s.services, c.VirtualServers, 0, 0
	most := min(len(old), len(next))
	for head < most && old[head].cfg == next[head] {
		head++
	}
	for head+tail < most && old[len(old)-1-tail].cfg == next[len(next)-1-tail] {
		tail++
	}
	unmatched := make(map[*config.VirtualServer]*service, len(old)-head-tail)
	for _, v := range old[head : len(old)-tail] {
		unmatched[v.cfg] = v
	}
	d, last := &diff{removed: map[string]*service{}}, int32(-1)
	s.services = make([]*service, len(c.VirtualServers))
	for k, cfg := range c.VirtualServers {
		v := unmatched[cfg]
		if k < head {
			v = old[k]
		} else if k >= len(next)-tail {
			v = old[k+len(old)-len(next)]
		}
		if v == nil {
			v = newService(cfg)
			d.added, d.addedChecks = append(d.added, &addition{service: v}), d.addedChecks+len(v.checks)
		} else {
			delete(unmatched, cfg)
			d.renumbered = d.renumbered || v.index != int32(k)
			d.reordered, last = d.reordered || v.index < last, v.index
		}
		s.services[k], v.index = v, int32(k)
	}
	for _, v := range unmatched {
		d.removed[v.name] = v
		delete(s.byName, v.name)
		s.table.Release(v.frontends)
	}
	return d
}

// assignFrontends distributes the addresses among the services.
func (s *Services) assignFrontends(groups []*config.ServerGroup, d *diff) {
	taken := make(map[ipvs.Key]bool, len(d.added))
	for _, v := range s.services {
		// Without groups, no other service can claim the same address: the parser rejects duplicates.
		if len(groups) == 0 && len(v.frontends) == 1 && !v.shadowed && v.cfg.Addr.Set {
			continue
		}
		if old := v.frontends; v.claimFrontends(groups, taken) {
			s.table.Release(old)
			s.pools.markChanged(v)
		}
	}
}

// findPredecessors sets addition.old to the removed service with the same name, or else to one that
// had one of the same addresses, as when a virtual_server_group is renamed.
func (d *diff) findPredecessors() {
	replaced := map[*service]bool{}
	for _, a := range d.added {
		if a.old = d.removed[a.name]; a.old != nil {
			replaced[a.old] = true
		}
	}
	byKey := map[ipvs.Key]*service{}
	for _, old := range d.removed {
		for _, f := range old.frontends {
			if !replaced[old] {
				byKey[f.Key] = old
			}
		}
	}
	for _, a := range d.added {
		for _, f := range a.frontends {
			if old := byKey[f.Key]; a.old == nil && old != nil && !replaced[old] {
				a.old, replaced[old] = old, true
			}
		}
	}
}

// inheritServers takes over the old service's pool, and the history of the servers that both have.
func (a *addition) inheritServers() {
	index := make(map[netip.AddrPort]int, len(a.old.servers))
	for k, r := range each(a.old.servers) {
		index[r.endpoint()] = k
	}
	a.pool, a.oldIndex = a.old.pool, make([]int, len(a.servers))
	for k, r := range each(a.servers) {
		a.oldIndex[k] = -1
		if at, found := index[r.endpoint()]; found {
			old := &a.old.servers[at]
			a.oldIndex[k] = at
			r.override, r.drained, r.changedAt, r.reclaimed = old.override, old.drained, old.changedAt, old.reclaimed
			r.unsure, r.doubt = old.unsure, old.doubt
			r.hasFailed, r.took, r.checkedAt, r.misses = old.hasFailed, old.took, old.checkedAt, old.misses
		}
	}
}

// inheritSorry carries the doubt about the sorry server over a reload that keeps that server.
func (v *service) inheritSorry(old *service) {
	if v.cfg.SorryServer != nil && old.cfg.SorryServer != nil &&
		vserver.SorryDestination(v.cfg).AddrPort() == vserver.SorryDestination(old.cfg).AddrPort() {
		v.sorry = old.sorry
	}
}

// adopt initialises an added service from its predecessor, or from the previous worker's checkpoint.
// It appends the checks that must be started to starts.
func (s *Services) adopt(a *addition, starts []pendingStart) []pendingStart {
	if a.old != nil {
		a.inheritServers()
		a.inheritSorry(a.old)
	}
	s.byName[a.name] = a.service
	a.suspended = s.vips.suspends(a.service)
	names := s.overrides.namesOf(a.service)
	for k, r := range each(a.servers) {
		old := a.oldServer(k)
		if old == nil {
			r.changedAt, r.override = s.out.now, findOverride(s.overrides.list, r.endpoint(), names)
		}
		if old != nil && old.cfg.Weight.V != r.cfg.Weight.V {
			r.reclaimed = s.lowered.reclaim()
		}
		r.detail = NotChecked
		if len(r.checks) == 0 {
			r.detail = NoCheck
		}
		up := old != nil && old.provenUp() || s.global == nil && s.recoveredUp(a.service, r)
		var theirs checker.Opinion
		joins := old == nil && s.joined.has(a.service)
		if joins {
			theirs, r.unsure = s.joined.verdict(a.service, r)
			up = theirs.Up
		}
		for i, c := range each(r.checks) {
			if joins && !up {
				c.startedDown, r.detail = true, wasDown
			}
			var was *check
			if old != nil && i < len(old.checks) {
				was = &old.checks[i]
				c.editedIn = was.editedIn
			}
			// Under another service name, the result of a running probe would not find its check.
			if was != nil && was.sameAs(c) && a.old.name == a.name {
				s.checks.inherit(c, was)
				continue
			}
			start := s.checks.prepare(c, was, up)
			start.awaited = a.old != nil && old == nil
			if joins && c.setsWeight() {
				start.initial.Weight, theirs.Weight = theirs.Weight, checker.Weight{} // several would add up
			}
			starts = append(starts, start)
		}
	}
	s.checks.total += len(a.checks)
	return starts
}

func (r *server) provenUp() bool {
	for _, c := range each(r.checks) {
		if !c.provenUp() {
			return false
		}
	}
	return true
}

// recoveredUp reports whether a server was up when the previous worker ended.
func (s *Services) recoveredUp(v *service, r *server) bool {
	for _, f := range v.frontends {
		if !s.table.Manages(f.Key) {
			return false
		}
	}
	for _, c := range each(r.checks) {
		if s.checks.isListedDown(c) {
			return false
		}
	}
	return true
}

// pendingStart is a new or edited check that has not been started yet.
type pendingStart struct {
	*check
	initial checker.Opinion // checker.Config.Before
	awaited bool            // its server gets no clients until it has passed
	doubted bool            // the last probe of the check that it replaces did not succeed
}
