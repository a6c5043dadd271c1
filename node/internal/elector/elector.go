package elector

import (
	"cmp"
	"maps"
	"math"
	"net/netip"
	"slices"
	"time"

	"quorate/config"
	"quorate/internal/rules/fitness"
	"quorate/node/internal/admission"
	"quorate/node/internal/event"
	"quorate/node/internal/peers"
	"quorate/node/netstate"
	"quorate/vrrp"
)

// Elector runs all instances of one director, with the scripts that they track and the addresses that
// they hold.
type Elector struct {
	now     time.Duration
	clock   time.Duration // the wall clock minus now
	can     event.Can
	causes  event.Causes
	out     []event.Action
	stopped bool
	known   knownOutside // during an instance's start
	idle    bool         // Configure.None
	elects  bool         // an instance of this worker or the previous one has left INIT
	// advertsRead means that this step is a Tick, see tick.
	advertsRead bool

	instances []*instance
	groups    []*group
	index     index
	trackers  []*tracker
	verdicts  verdicts
	watching  bool // files, processes, services or BFD sessions
	links     map[string]*link
	delayed   []*link // those with interface_up_down_delays

	// Input of the policy:
	generations    admission.Generations
	keys           event.AdvertKeys
	peers          *peers.View
	masters        masters
	neighbours     neighbours
	gateways       []gatewayWatch
	overrides      overrides
	leases         leases
	crashLoop      crashLoop
	sync           initialSync
	fitness        fitness.Report
	unrunnable     fitness.Report    // see event.Unrunnable
	unsynced       map[string]string // see event.Unsynced
	fitnessChanges uint64            // see OwnerChanges

	// Host state:
	host        hostState
	recovered   event.Recovered
	otherDaemon otherDaemon
	fence       evidenceFence
	leaseFence  leaseFence
	syncDaemons syncDaemons
	answers     []answer // to claims of this director's VIPs

	// For status and the journal:
	moves      uint64 // transitions of all instances
	routers    routerTable
	conditions []observed
	repairs    []repaired
	stall      stall
}

const never = time.Duration(math.MaxInt64)

// NewElector returns a machine that does nothing until its first Configure.
func NewElector() *Elector {
	e := &Elector{links: map[string]*link{}, host: hostState{net: netstate.New()}}
	e.peers = peers.NewView(e.emit)
	return e
}

// Step takes one input. now never decreases.
func (e *Elector) Step(now time.Duration, ev event.Event) {
	e.now = max(e.now, now)
	if e.stopped {
		return
	}
	if c, is := ev.(event.WallClock); is {
		e.setClock(c)
		return
	}
	_, e.advertsRead = ev.(event.Tick)
	e.causes.Begin(e.now, ev)
	e.reportStall()
	if l, is := ev.(event.Leases); is { // it may renew a lease
		e.setLeases(l)
	}
	e.expireLeases()
	switch ev := ev.(type) {
	case event.Configure:
		e.configure(ev)
	case event.Recovered:
		e.recovered = ev
		e.elects = ev.HadBackups || slices.ContainsFunc(ev.Held, func(h event.Held) bool { return !h.Static })
		e.recoverLeases(ev)
	case event.Probation:
		e.beginCrashLoop(ev.For)
	case event.Can:
		e.can = ev
		e.updateSettings()
		e.fenceChanged()
	case event.Unfenced:
		e.fence.lacks = ev.Yes
	case event.Unprogrammed:
		e.host.unprogrammed = ev.Yes
		e.evaluate()
	case event.OwnerSilent:
		e.masterSilent(ev)
	case event.PeerReply:
		e.peers.Reply(e.now, ev)
		e.applyFindings()
	case event.Claims:
		e.peerClaims(ev)
	case event.Sought:
		e.probeSegment(ev.PeerQuery)
	case event.Answered:
		e.heardHost(ev)
	case event.GatewayAnswered:
		e.gatewayAnswered(ev)
	case event.PingReply:
		e.peers.Ping(e.now, ev)
		e.applyFindings()
	case event.CatchUp:
		e.sync.enabled = true
		e.beginSync()
	case event.Caught:
		e.syncDone(ev)
	case event.Fitness:
		e.setFitness(ev)
	case event.Unsynced:
		e.setUnsynced(ev)
	case event.Unrunnable:
		e.setUnrunnable(ev)
	case event.Shared:
		e.setOtherDaemon(ev.With)
	case event.KeepalivedRuns:
		e.setKeepalivedRouters(ev.Instances)
	case event.OwnHostAdvert:
		e.ownHostAdvert(ev)
	case event.Former:
		e.generations.Add(ev)
	case event.Stage:
		e.stage(ev.Config)
	case event.Link:
		e.link(ev)
	case event.NotListening:
		e.notListening(ev)
	case event.Mute:
		e.sendFailed(ev)
	case event.Received:
		e.received(ev)
	case event.Heard:
		e.heard(ev)
	case event.Claimed:
		e.claimed(ev)
	case event.Looped:
		e.looped(ev)
	case event.ScriptResult:
		if t := e.tracker(vrrp.TrackScript, ev.Script); t != nil && !e.runs(t) {
			t.running = false
		} else if !e.replaced(ev) {
			e.scriptResult(ev)
			e.noteVerdict(ev)
		}
	case event.ScriptVerdicts:
		e.verdicts = verdicts{list: slices.Clone(ev.List), recovered: true}
	case event.FileNumber:
		e.tracked(vrrp.TrackFile, ev.File, func(t *tracker) bool { return t.Number(ev.Number) })
	case event.ProcessCount:
		e.tracked(vrrp.TrackProcess, ev.Process, func(t *tracker) bool { return t.Count(e.now, ev.Running) })
	case event.BFDSession:
		e.tracked(vrrp.TrackBFD, ev.Name, func(t *tracker) bool { return t.Result(e.now, ev.Up, ev.Why) })
	case event.Reached:
		e.tracked(vrrp.TrackService, ev.Service,
			func(t *tracker) bool { return t.Result(e.now, ev.OK, event.ReachedOutcome(ev)) })
	case event.ChangeFailed:
		e.host.net.Step(e.now, netstate.Failed{Op: ev.Op})
	case event.Missing:
		e.report(event.Entry{Event: event.EventVRRPRepair, Warn: true, Repaired: ev.Op.Thing.Kind().String(),
			Detail: ev.Op.Thing.String() +
				" was missing and has been restored"})
	case event.PathsChanged:
		e.plan(netstate.Look{})
	case event.Neighbours:
		e.setMembers(ev.List)
	case event.AdvertKeys:
		e.setKeys(ev)
	case event.VIPOrders:
		e.overrides.set(ev.List)
		e.applyOverrides()
	case event.Misdelivered:
		e.repairDelivery(ev)
	case event.Suspended:
		e.suspend(ev.Why)
	case event.Shutdown:
		e.shutdown()
		e.wantLeases() // none, so that a successor need not wait for their end
		return
	}
	e.tick(e.advertsRead)
	if e.overrides.changed {
		e.applyOverrides()
	}
	if e.sync.again {
		e.beginSync()
	}
	e.askNeighbours()
	e.askGateways()
	e.updateSyncDaemons()
	e.applyLeases()
	e.renewLeaseFence()
	e.silenceLeft()
	e.updateFence()
	e.pingMasters()
	e.wantLeases()
}

// Ready returns what to do now, in order, and forgets it.
func (e *Elector) Ready() []event.Action {
	out := slices.DeleteFunc(e.out, func(a event.Action) bool { c, ok := a.(event.Change); return ok && c.Void })
	e.out = nil
	e.host.net.Begun()
	return out
}

// Deadline returns when to call Step(now, Tick{}) next.
func (e *Elector) Deadline() (time.Duration, bool) {
	var next time.Duration
	found := false
	consider := func(t time.Duration, ok bool) {
		if ok && (!found || t < next) {
			next, found = t, true
		}
	}
	if e.stopped {
		return 0, false
	}
	for _, at := range e.index.due { // runs after every step, so it must be cheap
		if at != never && (!found || at < next) {
			next, found = at, true
		}
	}
	for _, t := range e.trackers {
		if e.runs(t) {
			consider(t.deadline())
		}
	}
	for _, l := range e.delayed {
		consider(l.tracker.Deadline())
	}
	for _, a := range e.answers {
		consider(a.due, a.due != never)
	}
	consider(e.crashLoop.until, e.crashLoop.on)
	consider(e.sync.deadline())
	consider(e.host.net.Deadline())
	consider(e.fence.deadline())
	askAt, asks := e.neighbours.monitor.Deadline()
	consider(max(askAt, e.now), asks) // a deadline in the past would make the driver report a stall
	for _, g := range e.gateways {
		consider(g.due, true)
	}
	for _, c := range e.peers.Contacts() {
		consider(c.Deadline(), true)
	}
	consider(e.leases.next, e.leases.next != 0 && e.leases.next != never)
	return next, found
}

// Waited reports whether a Tick at now would act on missing adverts: a backup would take over, or a
// stalled owner would continue. The driver should hand in waiting packets first.
func (e *Elector) Waited(now time.Duration) bool {
	for k, at := range e.index.due {
		if at <= now && e.instances[k].needsPackets(now) {
			return true
		}
	}
	return e.leases.fallsBack(now) && slices.ContainsFunc(e.instances, (*instance).blockedByLease)
}

func (i *instance) needsPackets(now time.Duration) bool {
	return i.m.State() == vrrp.Backup || i.m.Stalled(now) || i.start.listening
}

// tick runs every part whose deadline has come. A wait for adverts ends only if advertsRead, which the
// driver guarantees before a Tick and before no other event. A worker that was stalled handles its
// queue one event at a time, and the first must not end the waits of instances whose adverts come next.
func (e *Elector) tick(advertsRead bool) {
	if len(e.answers) > 0 {
		e.answerClaims()
	}
	if e.crashLoop.on && e.now >= e.crashLoop.until {
		e.endCrashLoop()
	}
	if at, ok := e.sync.deadline(); ok && e.now >= at {
		e.syncTimedOut()
	}
	if at, ok := e.host.net.Deadline(); ok && e.now >= at {
		e.retryChanges()
	}
	for _, t := range e.trackers {
		if e.runs(t) {
			t.tick(e)
		}
	}
	e.resumeAfterScripts()
	for _, l := range e.delayed {
		if l.tracker.Tick(e.now) {
			e.causes.Timer(e.now)
			e.linkSettled(l)
			e.evaluate()
		}
	}
	e.checkReach(advertsRead)
	if e.now < e.index.firstDue { // most steps are adverts, and must not cost more with more instances
		return
	}
	for k, at := range e.index.due {
		if i := e.instances[k]; at <= e.now && (advertsRead || !i.needsPackets(e.now)) {
			e.causes.Timer(e.now)
			i.tick(e, at, advertsRead)
		}
	}
	e.index.firstDue = never
	for _, at := range e.index.due {
		e.index.firstDue = min(e.index.firstDue, at)
	}
}

func (e *Elector) emit(a event.Action) { e.out = append(e.out, a) }

// knownOutside says which states of a starting instance have been notified before.
type knownOutside uint8

const (
	nothingKnown knownOutside = iota
	backupKnown               // by the worker that an upgrade replaced
	allKnown                  // by a keepalived on this host
)

// notify queues the scripts, FIFO lines and mail of a transition.
func (e *Elector) notify(n event.Notify) {
	if e.known == allKnown || e.known == backupKnown && n.State == vrrp.Backup.String() &&
		!slices.Contains(e.recovered.Unfinished, n.Subject()) {
		return
	}
	if e.host.suspended == "" { // a stopped keepalived runs no scripts
		e.deliver(n)
	}
}

func (e *Elector) deliver(n event.Notify) {
	if len(n.Commands) > 0 || n.Fifo || n.Mail {
		e.emit(n)
	}
}

func (e *Elector) report(en event.Entry) {
	e.causes.Mark(&en)
	e.emit(event.Report{Entry: en})
}

// Generation returns the number of the running configuration; 0 before the first, and on a standalone
// director.
func (e *Elector) Generation() int64 { return e.generations.Number }

// evaluate updates the faults, priority and source address of every instance, and starts those that were
// waiting for their interface or scripts.
func (e *Elector) evaluate() {
	for _, i := range e.instances {
		i.evaluate(e)
	}
}

// shutdown releases everything. The machine ignores all later events.
func (e *Elector) shutdown() {
	for _, i := range e.instances {
		i.continued = i.standsByWithKeepalived(e)
		i.removeCopies(e)
	}
	for _, g := range e.groups {
		g.g.Shutdown(e.now, e.causes.Last)
		g.carryOut(e)
	}
	for _, i := range e.instances {
		i.stop(e, "STOP")
	}
	if e.otherDaemon.name == "" { // otherwise the other daemon may need them
		e.configureStatic(&config.Config{})
	}
	for _, g := range e.groups { // keepalived notifies groups last
		if !slices.ContainsFunc(g.members, func(i *instance) bool { return i.continued }) {
			g.notify(e, "STOP")
		}
	}
	e.configureVMACs(slices.DeleteFunc(slices.Clone(e.host.vmacs), func(v event.VMAC) bool { // keepalived's stay
		return !slices.ContainsFunc(e.instances, func(i *instance) bool {
			return i.runByKeepalived(e) && i.cfg.Name == v.Instance
		})
	}))
	e.stopped = true
	e.updateSettings()
	e.updateSyncDaemons()
	e.fenceChanged()
	e.renewLeaseFence()
	for _, name := range slices.Sorted(maps.Keys(e.links)) {
		e.listen(e.links[name])
	}
}

// vridKey identifies a virtual router on this host.
type vridKey struct {
	iface string
	vrid  uint8
	v6    bool
}

// index is derived from the list of instances. It keeps the cost of an advert independent of their number.
type index struct {
	due         []time.Duration // the deadline of each instance
	firstDue    time.Duration   // no deadline in due is earlier
	byName      map[string]*instance
	byView      map[*peers.Instance]*instance
	byVRID      map[vridKey]*instance
	byOtherVRID map[vridKey][]*instance    // the VRIDs that instances have in other generations
	vips        map[config.ScopedAddr]bool // all VIPs, held or not
	common      map[netip.Addr]bool        // the addresses of several instances, on any interface
}

func (e *Elector) reindex() {
	e.index = index{due: make([]time.Duration, len(e.instances)), byName: map[string]*instance{},
		byView: map[*peers.Instance]*instance{}, byVRID: map[vridKey]*instance{},
		byOtherVRID: map[vridKey][]*instance{}, vips: map[config.ScopedAddr]bool{},
		common: map[netip.Addr]bool{}}
	x := &e.index
	first := map[netip.Addr]*instance{}
	for k, i := range e.instances {
		i.at = k
		i.updateDue(e)
		key := i.key()
		x.byName[i.cfg.Name], x.byView[i.peers], x.byVRID[key] = i, i, cmp.Or(x.byVRID[key], i)
		for _, d := range i.formats.Others() {
			if other := (vridKey{key.iface, d.VRID, key.v6}); other != key && !slices.Contains(x.byOtherVRID[other], i) {
				x.byOtherVRID[other] = append(x.byOtherVRID[other], i)
			}
		}
		for _, v := range i.all {
			a := v.Prefix.Addr()
			if o := first[a]; o != nil && o != i {
				x.common[a] = true
			}
			first[a] = i
		}
		for _, v := range slices.Concat(i.all, addresses(i.host.state.Wanted())) {
			x.vips[i.cfg.Scoped(v)] = true
		}
	}
}

// updateDue records the instance's deadline, and counts a change of its master.
func (i *instance) updateDue(e *Elector) {
	if now := (knownOwner{i.owner(), i.other.heard}); now != i.known {
		if i.m.State() == vrrp.Backup {
			i.second.replaced = i.m.Master()
		}
		if i.m.State() == vrrp.Master { // its own announcements replace the report
			i.second.unnoticedBy = netip.Addr{}
		}
		i.known = now
		e.masters.changes++
	}
	if i.at < 0 {
		return
	}
	due := min(i.host.extraAt, i.peers.Deadline(e.now), i.audit.due, i.host.sweepAt, i.own.boost.deadline())
	due = min(due, max(i.linkCheckTime(), e.now))
	if at, ok := i.m.Deadline(); ok {
		due = min(due, at)
	}
	if i.second.announceAt > 0 {
		due = min(due, i.second.announceAt)
	}
	// These stay due until a tick has seen them, because another event may come between an instant and its tick.
	if i.other.until > i.ticked && i.hasLeftovers() {
		due = min(due, max(i.other.until, e.now))
	}
	if i.start.inheritUntil > i.ticked && !i.started {
		due = min(due, i.start.inheritUntil)
	}
	if i.start.joinBy > i.ticked && !i.started {
		due = min(due, i.start.joinBy)
	}
	if i.follow.differs != "" && i.follow.until > i.ticked {
		due = min(due, i.follow.until)
	}
	if i.start.listening {
		due = min(due, i.start.listenUntil)
	}
	e.index.due[i.at], e.index.firstDue = due, min(e.index.firstDue, due)
}
