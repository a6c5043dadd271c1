package balancer

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"quorate/checker"
	"quorate/config"
	"quorate/ipvs"
	"quorate/node/internal/event"
)

// How often the kernel's table is compared with what it should be, and how long to wait after a
// failure.
const (
	driftEvery   = 30 * time.Second
	retryFailed  = 5 * time.Second
	retryMissing = time.Minute
)

// Services is the machine of the checker worker: the virtual servers of one director, the
// checks of their real servers, and the IPVS table that follows from both.
//
// It keeps a model of the kernel's table (table.go). A verdict or a new configuration is planned
// against the model, so that one change costs one change; the model is compared with the kernel
// every 30 s, after every failure, at start, and when the number of services is another one, which
// is asked for about once a second (tablecount.go).
type Services struct {
	causes    event.Causes
	now       time.Duration
	global    *config.Global // of the last configuration; nil before it
	services  []*service
	sorted    []*service          // in the order of pages; nil: not sorted yet
	floating  map[netip.Addr]bool // addresses of vrrp_instances, which move between directors
	tracked   []trackedService    // by vrrp_instances
	untold    bool                // the vrrp worker does not know how they are
	named     map[string]*service
	checks    int       // of all services
	skipped   int       // of them
	edited    []*check  // those of servers that were up, by the last configuration
	newcomers []*server // which it has added to services that there were
	due       deadlines
	waiting   []*service             // whose pool has a deadline, which few have
	changed   []*service             // whose table may differ from what is wanted
	managed   []ipvs.Key             // every service this machine has ever programmed and not yet deleted, sorted
	gone      []ipvs.Key             // that services had before; one may have it again
	kept      event.RememberServices // the last one
	orders    []event.ServerOrder    // of operators
	draining  []draining
	vips      []netip.Addr        // of services with ha_suspend or owner_only
	here      map[netip.Addr]bool // those of them that this host has
	looking   bool                // which that are is not known yet
	ownerOnly bool                // a service has owner_only
	watches   bool                // files
	sharing   sharing
	flows     flowSharing
	// checks that have failed, sorted; before the first Configure those of the worker before this
	// one
	downs    []event.ProbeID
	downsNew bool       // since the last note
	note     int        // where in out the next one belongs, from 1; 0: none is wanted
	noteKeys []ipvs.Key // for it; nil: the same as before

	actual     ipvs.Model // valid if known
	known      bool
	reading    bool // a ReadTable is not answered yet: plans wait for it
	all        bool // every service may differ
	readDue    time.Duration
	tableCount tableCount
	hashOrder  hashOrder
	tuned      event.TuneIPVS // as last asked for
	failing    string         // why the kernel's table cannot be read or changed; empty if it can
	lacking    bool           // because the kernel has no IPVS
	failed     time.Duration  // since when
	flaps      []flap
	uplinks    []uplink
	uplinksTo  []netip.Addr    // as last asked
	drifts     []time.Duration // when somebody else had changed the table, the last ones
	refused    []refusal       // what the kernel does not take
	stale      bool            // and so the model is wrong: it is read before the next plan
	shared     string          // Shared.With
	stopped    bool
	none       bool // Configure.None, or there was no Configure yet
	out        []event.Action
}

// NewServices returns a machine that does nothing until its first Configure.
func NewServices() *Services {
	return &Services{none: true, named: map[string]*service{}, tuned: event.TuneIPVS{Restore: true},
		sharing: sharing{garbled: map[string]bool{}}}
}

// Step takes one input. now never decreases.
func (s *Services) Step(now time.Duration, ev event.Event) {
	s.now = max(s.now, now)
	if s.stopped {
		return
	}
	s.causes.Begin(s.now, ev)
	switch ev := ev.(type) {
	case event.RecoveredServices:
		s.managed, s.downs = slices.Clone(ev.Keys), slices.Clone(ev.Down)
		slices.SortFunc(s.managed, ipvs.Key.Compare)
		slices.Sort(s.downs)
		s.kept = event.RememberServices{Keys: slices.Clone(ev.Keys), Down: slices.Clone(s.downs)}
	case event.Configure:
		s.configure(ev)
	case event.ProbeResult:
		s.probed(ev)
	case event.TableRead:
		s.read(ev.Table)
	case event.TableCounted:
		s.counted(ev)
	case event.TableFailed:
		s.tableFailed(ev)
	case event.OpsRefused:
		s.opsRefused(ev.Refused)
	case event.OrderPostponed:
		s.checkOrder(s.services)
	case event.Present:
		s.present(ev.Addrs)
	case event.Uplinks:
		s.uplinked(ev.List)
	case event.FileNumber:
		s.fileChanged(ev)
	case event.BFDSession:
		s.sessionChanged(ev)
	case event.ServerOrders:
		s.order(ev.List)
	case event.Members:
		s.joined(ev)
	case event.Published:
		s.published(ev)
	case event.Shared:
		s.shared = ev.With
	case event.Shutdown:
		s.shutdown()
		return
	}
	s.tick()
	s.reach()
	s.shareFlows()
	s.plan()
	s.reorder()
}

// Ready returns what to do now, in order, and forgets it.
func (s *Services) Ready() []event.Action {
	if s.note > 0 {
		s.writeNote()
	}
	out := s.out
	s.out = nil
	return out
}

// Deadline is the next instant at which Step(now, Tick{}) is wanted.
func (s *Services) Deadline() (time.Duration, bool) {
	if s.stopped {
		return 0, false
	}
	next, found := s.due.next()
	for _, v := range s.waiting {
		if t, ok := v.pool.Deadline(s.now); ok && (!found || t < next) {
			next, found = t, true
		}
	}
	if !s.reading && s.configured() && (!found || s.readDue < next) {
		next, found = s.readDue, true
	}
	if t, ok := s.countDue(); ok && (!found || t < next) {
		next, found = t, true
	}
	if t, ok := s.orderDue(); ok && (!found || t < next) {
		next, found = t, true
	}
	if t, ok := s.beatDue(); ok && (!found || t < next) {
		next, found = t, true
	}
	return next, found
}

// configured: a director without virtual servers leaves IPVS alone, so that none is needed for
// plain VRRP.
func (s *Services) configured() bool {
	return !s.none && (len(s.services) > 0 || len(s.managed) > 0)
}

func (s *Services) emit(a event.Action) { s.out = append(s.out, a) }

func (s *Services) report(en event.Entry) {
	s.causes.Mark(&en)
	s.emit(event.Report{Entry: en})
}

// followAll brings every check of some services in line with what has changed about them or the
// other directors.
func (s *Services) followAll(list ...*service) {
	for _, v := range list {
		for _, r := range v.servers {
			for _, c := range r.checks {
				s.rest(c)
				s.follow(c)
			}
		}
	}
}

// fileChanged: without a weight any number but 0 takes the server out, with one the number times
// the weight is added to the server's (keepalived 2.2.7, documented).
func (s *Services) fileChanged(ev event.FileNumber) {
	for _, v := range s.services {
		for _, r := range v.servers {
			for _, c := range r.checks {
				f := c.cfg.File
				if f == nil || f.TrackFile.V != ev.File {
					continue
				}
				res := checker.Result{OK: true, Detail: fmt.Sprintf("%s contains %d", ev.File, ev.Number)}
				n := ev.Number * f.Weight.V
				if f.Reverse {
					n = -n
				}
				switch {
				case f.Weight.V == 0:
					res.OK = (ev.Number == 0) != f.Reverse
				case n != 0:
					res.Weight = checker.Weight{Adds: true, N: n}
				}
				c.m.Step(s.now, res)
				s.follow(c)
			}
		}
	}
}

// sessionChanged lets a BFD session count for the servers that it leads to.
func (s *Services) sessionChanged(ev event.BFDSession) {
	for _, v := range s.services {
		for _, r := range v.servers {
			for _, c := range r.checks {
				if c.cfg.BFD.V == ev.Name {
					c.m.Step(s.now, checker.Result{OK: ev.Up, Detail: ev.Name + ": " + ev.Why})
					s.follow(c)
				}
			}
		}
	}
}

// probed passes a result to the check that asked, and acts on its verdict.
func (s *Services) probed(ev event.ProbeResult) {
	c := s.of(ev.ID)
	if c == nil {
		return
	}
	c.passed = ev.OK || ev.Skipped
	switch {
	case ev.OK:
		c.edited = 0
	case c.edited != 0:
		ev.Detail += fmt.Sprintf("; the check has been failing since generation %d changed it", c.edited)
	}
	r := c.service.servers[c.server]
	if !ev.Skipped && !ev.Silent {
		r.took = ev.Took
		if !ev.OK {
			r.misses++
		}
	}
	if r.detail == NotChecked || r.detail == wasDown && c.down ||
		ev.Skipped || c.skipped != nil {
		r.explain(c, ev.Detail, ev.Skipped && !ev.Silent || c.m.Up())
	}
	s.skip(c, ev)
	s.silent(c, ev)
	was, ran := c.m.Up(), c.m.Ran()
	if c.shared != nil {
		c.shared.detail = ev.Detail
	}
	c.m.Step(s.now, ev.Result)
	if !was && !ran && c.m.Ran() && !ev.OK && !ev.Skipped && !c.down && c.shared == nil {
		s.judged(c, checker.Verdict{Detail: ev.Detail}) // it begins DOWN and stays so: else nobody would say why
	}
	if !ev.OK && was == c.m.Up() && c.cfg.LogAllFailures.V {
		s.report(event.Entry{Instance: c.service.name, Event: event.EventCheckFailed,
			Detail: fmt.Sprintf("%s: %s %s", c.service.servers[c.server].name(), about(c.cfg), ev.Detail)})
	}
	s.follow(c)
}

func (s *Services) tick() {
	for {
		if t, ok := s.due.next(); !ok || t > s.now {
			break
		}
		c := s.due[0].c
		c.m.Step(s.now, checker.Tick{})
		s.follow(c)
	}
	for _, v := range slices.Clone(s.waiting) {
		if t, ok := v.pool.Deadline(v.ticked); ok && t <= s.now {
			v.pool.Step(s.now, checker.Tick{})
			s.pooled(v, "")
		}
	}
	if s.stale && s.dirty() {
		s.readDue = min(s.readDue, s.now)
	}
	if s.readDue <= s.now && !s.reading && s.configured() {
		s.reading = true
		s.emit(event.ReadTable{})
	}
	s.look()
	s.publish()
}

// follow acts on what a check wants after a step.
func (s *Services) follow(c *check) {
	v, r := c.service, c.service.servers[c.server]
	for _, a := range c.m.Ready() {
		switch a := a.(type) {
		case checker.Probe:
			s.emit(c.probe())
		case checker.Verdict:
			if c.shared != nil {
				break // it is one of several
			}
			r.explain(c, a.Detail, a.Up)
			s.judged(c, a)
			v.pool.Step(s.now, checker.Finding{Server: int(c.server), Check: int(c.place),
				Opinion: c.m.Opinion()})
			s.pooled(v, checkWords(c.cfg, a.Up))
		}
	}
	s.due.put(c)
	if c.shared != nil {
		s.testify(c)
	}
	s.noteDown(c)
}

// judged tells of a check's verdict.
func (s *Services) judged(c *check, a checker.Verdict) {
	r := c.service.servers[c.server]
	en := event.Entry{Instance: c.service.name, Event: event.EventCheckUp, To: "up",
		Detail: fmt.Sprintf("%s: %s %s", r.name(), about(c.cfg), a.Detail)}
	switch {
	case !a.Up:
		en.Event, en.To, en.Warn = event.EventCheckDown, "down", true
		if a.Failures > 0 {
			en.Detail += fmt.Sprintf(" (%d in a row)", a.Failures)
		}
	case a.Weighed:
		en.Event = event.EventCheckWeight
	}
	s.report(en)
}

// about names a check and whom it asks: "TCP_CHECK to 192.168.2.11:80".
func about(c *config.Check) string {
	if !c.Asks() {
		return c.Kind
	}
	return c.Kind + " to " + c.Target().String()
}

// noteDown keeps the list of checks that are down for the worker after this one. Those that wait
// for their first answer (alpha) are in it: all others were up.
func (s *Services) noteDown(c *check) {
	if c.opinion().Up {
		s.forgetDown(c)
	} else if !c.noted {
		id := c.id()
		at, _ := slices.BinarySearch(s.downs, id)
		s.downs, s.downsNew, c.noted = slices.Insert(s.downs, at, id), true, true
	}
}

func (s *Services) forgetDown(c *check) {
	if !c.noted {
		return
	}
	at, _ := slices.BinarySearch(s.downs, c.id())
	s.downs, s.downsNew, c.noted = slices.Delete(s.downs, at, at+1), true, false
}

// panicked tells that checks fail more than is believed.
func (s *Services) panicked(v *service, kept int) {
	en := event.Entry{Instance: v.name, Event: event.EventPanicOver,
		Detail: "panic mode ended: no failed real server is kept in service"}
	if kept > 0 {
		en = event.Entry{Instance: v.name, Event: event.EventPanicBegun, Warn: true,
			Detail: fmt.Sprintf("panic mode: %d real servers stay in service although their checks fail "+
				"(panic_threshold %d%%)", kept, v.cfg.PanicThreshold.V)}
	}
	s.report(en)
}

// pooled acts on what a pool has decided, because of what a check found.
func (s *Services) pooled(v *service, why string) {
	for _, a := range v.pool.Ready() {
		switch a := a.(type) {
		case checker.ServerChanged:
			if !a.Up && !s.unplugged(v.servers[a.Server]) {
				s.flapped(v, v.servers[a.Server])
			}
			v.servers[a.Server].changed = s.now
			if !a.Held { // else nothing changes for clients
				s.tellServer(v, v.servers[a.Server], a.Up, why)
			}
		case checker.ServerReturned:
			s.tellServer(v, v.servers[a.Server], true, "healthy for long enough to satisfy flap_damping")
		case checker.QuorumChanged:
			en := event.Entry{Instance: v.name, Event: event.EventQuorumGained, To: "up", Detail: a.String()}
			if !a.Held {
				en.Event, en.To, en.Warn = event.EventQuorumLost, "down", true
			}
			s.report(en)
			s.tellService(v, a.Held, a.String())
		case checker.Panicked:
			s.panicked(v, a.Kept)
		}
	}
	v.ticked = s.now
	if _, waits := v.pool.Deadline(s.now); waits != v.waits {
		v.waits = waits
		if waits {
			s.waiting = append(s.waiting, v)
		} else {
			s.waiting = slices.DeleteFunc(s.waiting, func(o *service) bool { return o == v })
		}
	}
	v.count()
	s.touch(v)
}

// touch has the table of a service planned again.
func (s *Services) touch(v *service) {
	if !v.dirty {
		v.dirty = true
		s.changed = append(s.changed, v)
	}
}
