package balancer

import (
	"cmp"
	"container/heap"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"quorate/checker"
	"quorate/config"
	"quorate/ipvs"
	"quorate/node/internal/event"
	"quorate/node/internal/vserver"
)

// change is what a new configuration does to the services of the one before.
type change struct {
	fresh []*service          // new, or in place of one whose block is another now
	left  map[string]*service // which went, or have one in their place, by name
	moved bool                // those that go on are in another order
}

// before finds what each new service was: the one with its name, else one that is gone and had an
// address of it, as when a virtual_server_group gets another name.
func (c change) before() map[*service]*service {
	out, gone := map[*service]*service{}, map[ipvs.Key]*service{}
	for _, v := range c.fresh {
		if old := c.left[v.name]; old != nil {
			out[v] = old
		}
	}
	if len(out) == len(c.left) || len(out) == len(c.fresh) {
		return out
	}
	heirs := map[string]bool{}
	for _, old := range out {
		heirs[old.name] = true
	}
	for name, old := range c.left {
		for _, f := range old.fronts {
			if !heirs[name] {
				gone[f.Key] = old
			}
		}
	}
	for _, v := range c.fresh {
		for _, f := range v.fronts {
			if old := gone[f.Key]; out[v] == nil && old != nil && !heirs[old.name] {
				out[v], heirs[old.name] = old, true
			}
		}
	}
	return out
}

// has reports whether a service of before is no more.
func (c change) has(v *service) bool { return c.left[v.name] == v }

// configure takes a new configuration. A service whose block is the very same config.VirtualServer
// goes on as it is and costs next to nothing: a file may have ten thousand, of which a reload
// changes one.
//
// Of the others every check whose parameters did not change keeps its verdict and its timers. One
// that did change begins anew, but with the verdict that there was: a server that is known to be
// dead gets no clients because somebody edited its check, and one that is known to be alive loses
// them only after as many failures as the new check wants.
func (s *Services) configure(ev event.Configure) {
	first := s.global == nil && !ev.None
	c := s.replace(ev.Config)
	s.none, s.all = ev.None, s.all || first
	drained := s.leave(c)
	begun := s.adopt(c, ev.Config.ServerGroups)
	s.edited, s.newcomers = nil, nil
	for _, b := range begun {
		if b.before.Up && !b.doubted && !first {
			b.edited = int32(ev.Generation)
			s.edited = append(s.edited, b.check)
		}
	}
	s.pair(c, begun)
	s.start(begun)
	if len(c.fresh)+len(c.left) > 0 || c.moved {
		s.sorted = nil
	}
	s.floating = map[netip.Addr]bool{}
	for _, a := range event.Floating(ev.Config) {
		s.floating[a] = true
	}
	if !ev.None {
		s.global = &ev.Config.Global
		s.track(ev.Config)
	}
	s.flows.none, _ = NoFlows(ev.Config, 2)
	s.flows.fresh = true
	s.watchTrackers(ev.Config)
	s.watchVIPs()
	s.watchUplinks()
	judged := s.share()
	if first {
		s.downs = nil
	}
	for _, v := range c.fresh {
		if !first && v.was == nil {
			v.added = int32(ev.Generation)
		}
		for n, r := range v.servers {
			if !first && (v.was == nil || v.was[n] < 0) {
				r.added = int32(ev.Generation)
				if v.was != nil && len(r.checks) > 0 {
					s.newcomers = append(s.newcomers, r)
				}
			}
			for _, k := range r.checks {
				s.due.put(k)
				if !ev.None {
					s.noteDown(k)
				}
			}
		}
		v.configurePool(s.now)
	}
	for k := range s.refused {
		s.refused[k].due, s.all = s.now, true // a module may have been loaded for it
	}
	if !s.known {
		s.readDue = s.now
	}
	if !s.configured() {
		s.failing, s.lacking = "", false // nothing needs the table
	}
	s.report(event.Entry{Event: event.EventConfigApplied, Generation: ev.Generation,
		Detail: fmt.Sprintf("%s: %d virtual servers, %d checks", ev, len(s.services), s.checks)})
	for _, v := range c.fresh {
		s.pooled(v, "")
	}
	slices.SortFunc(s.waiting, inFile)
	s.drainAgain(c.fresh, drained)
	if len(s.orders) > 0 {
		s.order(s.orders) // a service may have another name or address now
	}
	if first {
		s.greet()
	}
	if judged {
		s.followAll(s.services...)
	} else {
		s.followAll(c.fresh...)
	}
}

// replace finds out what has changed, and makes the services that are new.
func (s *Services) replace(c *config.Config) change {
	same := make(map[*config.VirtualServer]*service, len(s.services))
	for _, v := range s.services {
		same[v.cfg] = v
	}
	out := change{left: map[string]*service{}}
	next, last := make([]*service, len(c.VirtualServers)), -1
	for k, cv := range c.VirtualServers {
		v := same[cv]
		if v == nil {
			continue
		}
		delete(same, cv)
		next[k], out.moved, last = v, out.moved || v.order < last, v.order
	}
	for _, v := range same {
		out.left[v.name] = v
	}
	for k, cv := range c.VirtualServers {
		if next[k] == nil {
			next[k] = newService(cv)
			out.fresh = append(out.fresh, next[k])
		}
	}
	s.services = next
	return out
}

// leave forgets the services that have left. It returns which of their servers were being drained.
func (s *Services) leave(c change) (drained []draining) {
	for _, v := range c.left {
		s.lose(v.fronts)
		delete(s.named, v.name)
		for _, r := range v.servers {
			s.checks -= len(r.checks)
			for _, k := range r.checks {
				if k.heap >= 0 {
					heap.Remove(&s.due, int(k.heap))
				}
				if k.skipped != nil {
					s.skipped--
				}
				s.forgetDown(k)
			}
		}
	}
	s.changed = slices.DeleteFunc(s.changed, c.has)
	s.waiting = slices.DeleteFunc(s.waiting, c.has)
	s.draining = slices.DeleteFunc(s.draining, func(d draining) bool {
		if c.has(d.service) {
			drained = append(drained, d)
			return true
		}
		return false
	})
	for k, v := range s.services {
		v.order = k
	}
	if c.moved {
		heap.Init(&s.due) // equal instants are in the order of the file
	}
	return drained
}

// lose notes what a service has no more.
func (s *Services) lose(list []ipvs.Service) {
	for _, f := range list {
		s.gone = append(s.gone, f.Key)
	}
}

// beginner is a check that is to begin.
type beginner struct {
	*check
	before  checker.Opinion // see checker.Config
	doubted bool            // the check before this one has not succeeded
}

// adopt gives the new services their place, and what is known of those before them. It returns the
// checks that are to begin.
func (s *Services) adopt(c change, groups []*config.ServerGroup) (begun []beginner) {
	taken := make(map[ipvs.Key]bool, len(s.services))
	for _, v := range s.services {
		if was := v.fronts; v.claim(groups, taken) {
			s.lose(was)
			s.touch(v)
		}
	}
	before := c.before()
	for _, v := range c.fresh {
		old := before[v]
		if old != nil {
			v.follow(old)
		}
		s.named[v.name] = v
		names := v.names(s.orders)
		for n, r := range v.servers {
			list := make([]check, len(r.cfg.Checks))
			r.checks = make([]*check, len(list))
			s.checks += len(list)
			if old == nil || v.was[n] < 0 {
				r.changed, r.order = s.now, find(s.orders, r, names)
			}
			r.detail = NotChecked
			if len(r.cfg.Checks) == 0 {
				r.detail = NoCheck
			}
			alive := old.alive(v.was, n) || s.global == nil && s.leftAlive(v, r)
			for k, cc := range r.cfg.Checks {
				c := &list[k]
				*c = check{cfg: cc, service: v, server: int32(n), place: int32(k), heap: -1}
				r.checks[k] = c
				was, of := old.check(v.was, n, k)
				if was != nil {
					c.edited = was.edited
				}
				switch {
				case was != nil && was.cfg.SameAs(cc) && old.name == v.name: // else what was asked is answered to nobody
					c.m, c.begun, c.down, c.skipped = was.m, true, was.down, was.skipped
					c.passed = was.passed
					c.silent, c.rests, c.shared = was.silent, was.rests, was.shared
					if c.skipped != nil {
						s.skipped++
					}
					r.detail = of.detail
					if why, fails := of.fails[c.place]; fails {
						r.fail(c.place, why)
					}
				default:
					r.failed = false
					if _, failed := slices.BinarySearch(s.downs, c.id()); failed || was != nil &&
						!was.opinion().Up {
						c.down, r.detail = true, wasDown
					}
					b := beginner{check: c, before: checker.Opinion{Up: alive}, doubted: was != nil &&
						!was.passed}
					if alive && old != nil {
						r.changed = old.servers[v.was[n]].changed
					}
					if alive && was != nil && was.cfg.Kind == cc.Kind {
						b.before = was.opinion()
					}
					begun = append(begun, b)
				}
			}
		}
		v.paused = s.suspends(v)
	}
	s.forgetFlaps()
	return begun
}

// check is the k-th one of the server that has the n-th place now; nil if there was none.
func (s *service) check(was []int, n, k int) (*check, *server) {
	if s == nil || was[n] < 0 || k >= len(s.servers[was[n]].checks) {
		return nil, nil
	}
	r := s.servers[was[n]]
	return r.checks[k], r
}

// alive reports whether the server that has the n-th place now was up, by answers to all its
// checks.
func (s *service) alive(was []int, n int) bool {
	if s == nil || was[n] < 0 {
		return false
	}
	return !slices.ContainsFunc(s.servers[was[n]].checks,
		func(c *check) bool { return !c.known() || !c.opinion().Up })
}

// leftAlive reports whether a server was up when the worker before this one ended.
func (s *Services) leftAlive(v *service, r *server) bool {
	for _, f := range v.fronts {
		if _, known := slices.BinarySearchFunc(s.managed, f.Key, ipvs.Key.Compare); !known {
			return false
		}
	}
	for k := range r.cfg.Checks {
		if _, down := slices.BinarySearch(s.downs, checkID(v.name, r.name(), k)); down {
			return false
		}
	}
	return true
}

// start begins checks. The first probes are spread over the check's own interval, or its warmup,
// so that a large configuration does not start with a burst.
func (s *Services) start(list []beginner) {
	for k, c := range list {
		spread := c.cfg.DelayLoop.V
		if c.cfg.Warmup.Set {
			spread = c.cfg.Warmup.V
		}
		c.m.Init(checker.Config{
			DelayLoop: c.cfg.DelayLoop.V, Retry: c.cfg.Retry.V, DelayBeforeRetry: c.cfg.DelayBeforeRetry.V,
			Alpha:  c.cfg.Alpha.V || c.down,
			Offset: c.offset(s.now, spread*time.Duration(k)/time.Duration(len(list))),
			Told:   c.cfg.Told(), Before: c.before,
		})
		c.begun = true
		if c.rests = c.service.paused && !c.cfg.Told(); !c.rests {
			c.m.Step(s.now, checker.Start{})
		}
	}
}

// claim takes the addresses that no service above it has: of two blocks with one address the first
// counts. It reports whether they are others than before.
func (s *service) claim(groups []*config.ServerGroup, taken map[ipvs.Key]bool) bool {
	list := s.fronts
	if list == nil || s.less || s.cfg.Group.Set {
		list, s.less = vserver.Fronts(s.cfg, groups), false
	}
	twice := func(f ipvs.Service) bool {
		was := taken[f.Key]
		taken[f.Key] = true
		return was
	}
	if at := slices.IndexFunc(list, twice); at >= 0 {
		s.less = true
		list = append(slices.Clone(list[:at]), slices.DeleteFunc(slices.Clone(list[at+1:]), twice)...)
	}
	if slices.Equal(list, s.fronts) {
		return false
	}
	s.fronts = list
	return true
}

// inFile orders services as the file does.
func inFile(a, b *service) int { return cmp.Compare(a.order, b.order) }

// watchTrackers asks for what FILE_CHECKs and BFD_CHECKs depend on.
func (s *Services) watchTrackers(c *config.Config) {
	if len(c.TrackFiles)+len(c.BFDs) == 0 && !s.watches {
		return
	}
	used, sessions := map[string]bool{}, map[string]bool{}
	for _, v := range s.services {
		for _, r := range v.servers {
			for _, k := range r.checks {
				if k.cfg.File != nil {
					used[k.cfg.File.TrackFile.V] = true
				}
				sessions[k.cfg.BFD.V] = true
			}
		}
	}
	var watch event.WatchTrackers
	for _, t := range c.TrackFiles {
		if used[t.Name] {
			watch.Files = append(watch.Files, t)
		}
	}
	for _, b := range c.BFDs {
		if sessions[b.Name] {
			watch.BFDs = append(watch.BFDs, b)
		}
	}
	if n := len(watch.Files) + len(watch.BFDs); n > 0 || s.watches {
		s.watches = n > 0
		s.emit(watch)
	}
}
