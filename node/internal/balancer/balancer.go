package balancer

import (
	"slices"
	"time"

	"quorate/config"
	"quorate/ipvs"
	"quorate/ipvs/connsync"
	"quorate/node/announce"
	"quorate/node/internal/balancer/reconcile"
	"quorate/node/internal/event"
)

// Services is the machine of the checker worker: the virtual servers of one director, the health
// checks of their real servers, and the IPVS table that follows from both.
type Services struct {
	out         outbox
	global      *config.Global // nil before the first configuration
	configured  bool           // false before the first Configure, and after one with None
	stopped     bool
	otherDaemon string // Shared.With
	joined      joined

	services []*service // in file order
	byName   map[string]*service

	checks    checks
	overrides overrides
	pools     pools
	table     *reconcile.Reconciler
	vips      localVIPs
	lowered   lowered
	hashOrder hashOrder
	tuning    tuning
	expiry    expiry
	sticky    stickyClients
	connSync  connSync
	tracking  tracking
	routing   routing
	survey    survey
	view      view
}

// outbox has the time and the cause of the current step, and collects the actions of all parts.
type outbox struct {
	now     time.Duration
	causes  event.Causes
	actions []event.Action
}

// Emit queues an action.
func (o *outbox) Emit(a event.Action) { o.actions = append(o.actions, a) }

// Report queues a journal entry.
func (o *outbox) Report(en event.Entry) {
	o.causes.Mark(&en)
	o.Emit(event.Report{Entry: en})
}

// NewServices returns a machine that does nothing until its first Configure.
func NewServices() *Services {
	s := &Services{byName: map[string]*service{}}
	out := &s.out
	s.table = reconcile.New(out, &s.checks.down)
	s.routing.out = out
	s.pools = pools{out: out, notifier: notifier{out: out}, doubts: doubts{out: out, readTableBy: s.table.ReadBy}}
	s.checks = checks{out: out, pools: &s.pools, peers: peers{unreadable: map[string]bool{}}}
	s.sticky.readTableBy = s.table.ReadBy
	s.expiry.removed, s.expiry.expired = map[connsync.Destination]bool{}, map[connsync.Destination]bool{}
	s.lowered = lowered{out: out, readTableBy: s.table.ReadBy, limits: map[ipvs.Key][]limit{}}
	s.overrides = overrides{out: out, pools: &s.pools, lowered: &s.lowered, readTableBy: s.table.ReadBy}
	return s
}

// Step takes one input. now never decreases.
func (s *Services) Step(now time.Duration, ev event.Event) {
	now = max(s.out.now, now)
	s.out.now = now
	if s.stopped {
		return
	}
	s.out.causes.Begin(now, ev)
	switch ev := ev.(type) {
	case event.RecoveredServices:
		s.table.Recover(ev)
	case event.LoweredWeights:
		s.lowered.recover(ev.List)
	case event.Configure:
		s.configure(ev)
	case event.ProbeResult:
		if c := findCheck(s.byName, ev.ID); c != nil {
			s.checks.probeResult(c, ev)
		}
	case event.FileNumber:
		s.checks.fileChanged(s.services, ev)
	case event.BFDSession:
		s.checks.sessionChanged(s.services, ev)
	case event.Members:
		s.checks.setMembers(s.services, ev)
		s.routing.step(announce.Directors{
			Others: slices.DeleteFunc(slices.Clone(ev.Names), func(name string) bool { return name == ev.Self })})
	case event.Published:
		if ev.Topic == announce.Topic {
			s.routing.step(announce.Heard{Director: ev.Member, Data: ev.Data})
		} else {
			s.checks.receive(ev)
		}
	case event.RoutingEvent:
		if answer, ok := ev.Event.(announce.Synced); ok {
			s.overrides.synced(answer.ID)
		}
		s.routing.step(ev.Event)
	case event.TableBarrier:
		s.routing.programmed = ev.ID
	case event.ServerOrders:
		s.overrides.set(s.services, ev.List)
	case event.TableRead:
		s.claimMissing(ev.Table)
		s.table.Read(now, ev.Table, s.lowered.accept)
		s.lowered.read(ev.Table)
		s.hashOrder.mark(s.services) // the model does not record the order of destinations
		s.readDoubts(ev)
		s.sticky.read(now, s.services, ev.Table)
		s.overrides.finishDrains(ev.Table, &s.connSync)
	case event.TableCounted:
		s.table.Counted(now, ev)
	case event.TableFailed:
		s.table.Failed(now, ev)
	case event.OpsRefused:
		s.table.Rejected(now, ev.Refused)
	case event.OrderPostponed:
		s.hashOrder.mark(s.services)
	case event.Present:
		s.setLocalVIPs(ev.Addrs)
		s.routing.step(announce.Owned{VIPs: ev.Addrs})
	case event.Uplinks:
		s.setUplinks(ev.List)
	case event.Shared:
		s.otherDaemon = ev.With
	case event.Suspended:
		s.checks.scriptsStopped = ev.Why != ""
		s.checks.refresh(s.services...)
		s.pools.notifier.suspend(ev.Why != "")
	case event.KeepalivedBalances:
		s.join(ev)
	case event.Shutdown:
		s.shutdown()
		return
	}
	s.settle(now)
}

// settle lets each part act on the results of a step.
func (s *Services) settle(now time.Duration) {
	s.checks.tick()
	s.pools.tick()
	s.table.Tick(now, len(s.pools.changed) > 0)
	s.checks.publish()
	s.routing.update(s.table, &s.checks.peers)
	s.tracking.update(&s.out, &s.checks.peers, &s.routing.machine)
	if s.configured {
		s.connSync.update(&s.out, s.table, s.checks.peers.members.Names, s.services)
	}
	s.plan()
	s.lowered.save()
	s.endStall()
	s.updateFitness()
	if s.table.Known() {
		s.hashOrder.reorder(&s.out, s.services, &s.vips)
	}
}

// readDoubts applies a reading of the table to the doubts.
func (s *Services) readDoubts(ev event.TableRead) {
	d := &s.pools.doubts
	first := !d.adopted
	if d.read(s.services, ev.Table, ev.HasConnections); first {
		s.expiry.hostFixed = ev.ExpiryFixed
		s.expiry.stalls = ev.HasConnections // until their servers are back in the table
		s.expiry.adopt(d.services)
	}
}

// endStall lets the kernel reset the connections of removed servers if none is in doubt. It waits until the table has
// all changes, because a server that returns must be in it first.
func (s *Services) endStall() {
	if !s.isPlanned() {
		return
	}
	s.pools.doubts.expire()
	if s.expiry.resetsUntil <= s.out.now {
		clear(s.expiry.expired)
	}
	s.expiry.decide(len(s.pools.doubts.services) > 0)
	s.tune()
	s.expiry.flush(&s.out, s.connSync.enabled(), s.global.LVSTimeoutTCP.V)
}

// isPlanned reports whether the kernel has been given every change: those of the pools, and those that only
// the reconciler knows of.
func (s *Services) isPlanned() bool {
	pending := len(s.pools.changed) > 0 || s.table.Pending()
	return s.tuning.applied && s.table.Known() && !pending
}

func (s *Services) tune() {
	s.tuning.update(&s.out, s.global, &s.expiry, s.sticky.move, s.connSync.enabled(), s.routing.balances())
}

// Ready returns what to do now, in order, and forgets it.
func (s *Services) Ready() []event.Action {
	actions := s.table.Flush(s.out.actions)
	s.out.actions = nil
	return actions
}

// Deadline is the next instant at which Step(now, Tick{}) is wanted.
func (s *Services) Deadline() (next time.Duration, found bool) {
	if s.stopped {
		return 0, false
	}
	consider := func(t time.Duration, ok bool) {
		if ok && (!found || t < next) {
			next, found = t, true
		}
	}
	consider(s.checks.timers.next())
	consider(s.checks.peers.deadline())
	for _, v := range s.pools.timed {
		consider(v.pool.Deadline(s.out.now))
	}
	consider(s.table.Deadline())
	awaitsPlan := s.pools.doubts.next <= s.out.now && !s.isPlanned() // see endStall
	consider(s.pools.doubts.next, len(s.pools.doubts.services) > 0 && !awaitsPlan)
	consider(s.expiry.resetsUntil, len(s.expiry.expired) > 0 && s.isPlanned())
	consider(s.nextSurvey())
	consider(s.routing.machine.Deadline())
	consider(s.routing.surveyAt, s.routing.stale)
	consider(s.hashOrder.next, s.hashOrder.pending && s.table.Known())
	return next, found
}

// plan hands the reconciler the desired entries of the changed services, or of all if it needs them.
func (s *Services) plan() {
	if !s.table.WantsPlan(len(s.pools.changed) > 0 || s.routing.planned != s.routing.configured) || s.vips.undecided() {
		return
	}
	list := s.pools.changed
	if s.table.WantsAll() {
		list = s.services
	}
	want := make(ipvs.Table, 0, len(list))
	for _, v := range list {
		first := len(want)
		want = v.appendEntries(want, s.out.now, &s.vips)
		s.lowered.apply(v, want[first:])
	}
	for _, e := range each(want) {
		addFallback(e)
	}
	want = slices.DeleteFunc(want, func(e ipvs.Entry) bool { return s.joined.left[e.Service.Key] })
	if s.table.ReadsFirst(s.out.now, want) {
		return
	}
	s.pools.clearChanged()
	s.hashOrder.mark(list)
	s.sticky.plan(s.out.now, want)
	if len(s.services) > 0 {
		s.expiry.decide(s.expiry.stalls || len(s.pools.doubts.services) > 0)
		s.tune()
	} else {
		s.tuning.restore(&s.out)
	}
	ops := s.table.Plan(s.out.now, want)
	s.expiry.note(ops)
	s.connSync.programmed(&s.out, ops)
	s.routing.planDone()
}

func (s *Services) shutdown() {
	s.stopped = true
	s.routing.step(announce.Stop{})
	s.routing.configure(&config.Config{}, nil) // a local VIP without services would reset connections
	if s.otherDaemon == "" {                   // otherwise the services stay
		s.pools.notifier.stopping(s.services)
	}
	s.tuning.keepConnections(&s.out)
	s.table.Shutdown(s.otherDaemon)
	s.connSync.stop(&s.out)
	s.tuning.restore(&s.out)
}

// Conditions lists what keeps the services from running as they should.
func (s *Services) Conditions(now time.Duration) []event.Condition {
	return slices.Concat(
		s.table.Rejections(),
		s.checks.peers.overruledCondition(),
		s.checks.peers.flappingCondition(s.out.now),
		s.checks.skippedConditions(s.services),
		s.pools.uplinks.conditions(now),
		s.pools.flaps.conditions(now, s.byName),
		s.routing.conditions(),
		s.lowered.conditions(),
		s.table.Conditions(now))
}
