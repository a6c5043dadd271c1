package elector

import (
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strings"
	"time"

	"quorate/config"
	"quorate/node/internal/event"
	"quorate/node/netstate"
	"quorate/vrrp"
)

// Elector is the machine of the vrrp worker: all instances of one director, the
// scripts they track, the addresses they hold.
type Elector struct {
	causes        event.Causes
	now           time.Duration
	clock         time.Duration // the wall clock less now
	keys          event.AdvertKeys
	generation    int64
	instances     []*instance
	due           []time.Duration       // deadline of each instance, never for none
	firstDue      time.Duration         // no deadline in due is earlier
	byVRID        map[vridKey]*instance // whom a packet is for
	vips          map[netip.Addr]bool   // every virtual address of ours, held or not
	common        map[netip.Addr]bool   // those of several instances
	groups        []*group
	trackers      []*tracker
	watching      bool // files or processes
	links         map[string]*link
	delayed       []*link // those of interface_up_down_delays
	unknown       uint64  // packets for a VRID nobody here runs
	logUnknown    bool    // log_unknown_vrids
	recovered     event.Recovered
	probation     time.Duration // its end
	onProbation   bool
	probationFrom time.Duration
	catchUp       catchUp
	net           *netstate.State // what the host is to have, and has
	static        netstate.Owner  // static_ipaddress, static_routes and static_rules
	refusing      []netip.Addr    // as last told to the driver
	refuseTold    bool
	shared        string // Shared.With
	sharedFrom    time.Duration
	owners        uint64 // see OwnerChanges
	can           event.Can
	fence         evidenceFence
	leaseFence    leaseFence
	advertDue     time.Duration // see sentAdvert
	stallAfter    time.Duration
	watch         watchList
	questions     uint64 // to witnesses
	leases        leases
	left          []event.Held // of no instance, and maybe that program's
	idle          bool         // Configure.None
	vmacs         []event.VMAC
	census        census
	evidence      []evidence
	repairs       []repaired
	answers       []answer // to claims of our addresses
	handover      handover
	neighbours    []event.Neighbour
	running       *config.Config
	former        []event.Former // which neighbours may still run
	staged        *config.Config // see Stage
	// knownBy has the instances that other members have under another virtual_router_id.
	knownBy   map[vridKey][]*instance
	vipOrders []event.VIPOrder // see VIPOrders
	spent     []event.VIPOrder // those of them that are over: what was to be owned is lost
	reorder   bool             // one is over since the last obey
	reliefs   []event.VIPOrder // to itself, see contact
	contacts  []contact        // with owners
	touchedAt uint64           // owners then
	stopped   bool
	out       []event.Action
}

// vridKey finds the instance a packet is for.
type vridKey struct {
	iface string
	vrid  uint8
	v6    bool
}

const never = time.Duration(math.MaxInt64)

// NewElector returns a machine that does nothing until its first Configure.
func NewElector() *Elector {
	return &Elector{links: map[string]*link{}, net: netstate.New()}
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
	e.causes.Begin(e.now, ev)
	e.reportStall()
	switch ev := ev.(type) {
	case event.Configure:
		e.configure(ev)
	case event.Recovered:
		e.recovered = ev
	case event.Probation:
		e.onProbation, e.probation, e.probationFrom = true, e.now+ev.For, e.now
		e.report(event.Entry{Event: event.EventVRRPProbation, Warn: true, Detail: fmt.Sprintf(
			"the vrrp worker crashed repeatedly: for %v this director does not preempt, and takes over "+
				"only VIPs that have no owner", ev.For)})
	case event.Can:
		e.can = ev
		e.fenceChanged()
	case event.Unfenced:
		e.fence.lacks = ev.Yes
	case event.OwnerSilent:
		e.ownerSilent(ev)
	case event.Testimony:
		e.testimony(ev)
	case event.Claims:
		for _, i := range e.instances {
			if i.cfg.Name == ev.Instance {
				i.contested(e, ev.AskWitnesses)
			}
		}
	case event.Sought:
		e.sought(ev.AskWitnesses)
	case event.Leases:
		e.leasesCame(ev)
	case event.Echoed:
		e.echoed(ev)
	case event.CatchUp:
		e.catchUp.shared = true
		e.beginCatchUp()
	case event.Caught:
		e.caught(ev)
	case event.Shared:
		e.share(ev.With)
	case event.OwnHostAdvert:
		e.ownHostAdvert(ev)
	case event.Former:
		e.former = append(e.former, ev)
	case event.Stage:
		e.stage(ev.Config)
	case event.Link:
		e.link(ev)
	case event.NotListening:
		e.notListening(ev)
	case event.Mute:
		e.mute(ev)
	case event.Received:
		e.received(ev)
	case event.Heard:
		e.heard(ev)
	case event.Claimed:
		e.claimed(ev)
	case event.Looped:
		e.looped(ev)
	case event.ScriptResult:
		e.scriptResult(ev)
	case event.FileNumber:
		e.tracked(vrrp.TrackFile, ev.File, func(t *tracker) bool { return t.Number(ev.Number) })
	case event.ProcessCount:
		e.tracked(vrrp.TrackProcess, ev.Process, func(t *tracker) bool { return t.Count(e.now, ev.Running) })
	case event.BFDSession:
		e.tracked(vrrp.TrackBFD, ev.Name, func(t *tracker) bool { return t.Result(e.now, ev.Up, ev.Why) })
	case event.Reached:
		e.tracked(vrrp.TrackService, ev.Service,
			func(t *tracker) bool { return t.Result(e.now, ev.OK, ev.Outcome()) })
	case event.ChangeFailed:
		e.net.Step(e.now, netstate.Failed{Op: ev.Op})
	case event.Missing:
		e.report(event.Entry{Event: event.EventVRRPRepair, Warn: true, Repaired: ev.Op.Thing.Kind().String(),
			Detail: ev.Op.Thing.String() +
				" was missing and has been restored"})
	case event.PathsChanged:
		e.plan(netstate.Look{})
	case event.Neighbours:
		e.meet(ev.List)
	case event.AdvertKeys:
		e.setKeys(ev)
	case event.VIPOrders:
		e.takeOrders(ev.List)
	case event.Shutdown:
		e.shutdown()
		return
	}
	_, looked := ev.(event.Tick)
	e.tick(looked)
	if e.reorder {
		e.obey()
	}
	if e.catchUp.back {
		e.beginCatchUp()
	}
	e.handOver()
	e.obeyLeases()
	e.renewLeaseFence()
	e.silenceLeft()
	e.updateFence()
	e.watchOwners()
	e.wantLeases()
}

// Ready returns what to do now, in order, and forgets it.
func (e *Elector) Ready() []event.Action {
	out := slices.DeleteFunc(e.out, func(a event.Action) bool { c, ok := a.(event.Change); return ok && c.Void })
	e.out = nil
	e.net.Begun()
	return out
}

// Deadline is the next instant at which Step(now, Tick{}) is wanted.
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
	for _, at := range e.due { // asked after every step: with a thousand instances this has to be cheap
		if at != never && (!found || at < next) {
			next, found = at, true
		}
	}
	for _, t := range e.trackers {
		consider(t.deadline())
	}
	for _, l := range e.delayed {
		consider(l.tracker.Deadline())
	}
	for _, a := range e.answers {
		consider(a.due, a.due != never)
	}
	consider(e.probation, e.onProbation)
	consider(e.catchUp.until, e.catchUp.waits())
	consider(e.net.Deadline())
	consider(e.fence.deadline())
	for _, c := range e.contacts {
		consider(c.next, true)
	}
	consider(e.leases.next, e.leases.next != 0 && e.leases.next != never)
	return next, found
}

// Waited reports whether a Tick at now would act on missing adverts: a backup would take over, or a
// stalled owner would continue. The driver should hand in waiting packets first.
func (e *Elector) Waited(now time.Duration) bool {
	for k, at := range e.due {
		if at <= now && e.instances[k].needsPackets(now) {
			return true
		}
	}
	return false
}

func (i *instance) needsPackets(now time.Duration) bool {
	return i.m.State() == vrrp.Backup || i.m.Stalled(now) || i.listening
}

// tick gives every part whose deadline has come its turn. A wait for adverts ends only if the
// driver has looked whether some lie unread, as it does before a Tick and not before anything else:
// a process that has slept takes what it finds one by one, and the first event must not end the
// waits of other instances, whose adverts come next. Their deadline stays, so that a Tick follows.
func (e *Elector) tick(looked bool) {
	if len(e.answers) > 0 {
		e.answerClaims()
	}
	if e.onProbation && e.now >= e.probation {
		e.endProbation()
	}
	if e.catchUp.waits() && e.now >= e.catchUp.until {
		e.endCatchUp(true)
	}
	if at, ok := e.net.Deadline(); ok && e.now >= at {
		e.retryChanges()
	}
	for _, t := range e.trackers {
		t.tick(e)
	}
	for _, l := range e.delayed {
		if l.tracker.Tick(e.now) {
			e.causes.Timer(e.now)
			e.linkSettled(l)
			e.evaluate()
		}
	}
	e.keepTouch(looked)
	if e.now < e.firstDue { // most steps are adverts, and must not cost more with more instances
		return
	}
	for k, at := range e.due {
		if at <= e.now && (looked || !e.instances[k].needsPackets(e.now)) {
			e.causes.Timer(e.now)
			e.instances[k].endHold(e)
			e.instances[k].extra(e)
			e.instances[k].proveAgain(e)
			e.instances[k].sweep(e)
			e.instances[k].reclaim(e)
			if !e.instances[k].started {
				e.instances[k].evaluate(e)
			}
			if looked {
				e.instances[k].ask(e)
			}
			if e.instances[k].doubt.ends == at {
				e.instances[k].judge(e)
			}
			e.instances[k].step(e, vrrp.Tick{})
		}
	}
	e.firstDue = never
	for _, at := range e.due {
		e.firstDue = min(e.firstDue, at)
	}
}

// index brings what is derived from the list of instances up to date.
func (e *Elector) index() {
	e.due, e.firstDue = make([]time.Duration, len(e.instances)), 0
	e.byVRID, e.knownBy = map[vridKey]*instance{}, map[vridKey][]*instance{}
	e.vips, e.common = map[netip.Addr]bool{}, map[netip.Addr]bool{}
	first := map[netip.Addr]*instance{}
	for k, i := range e.instances {
		i.at = k
		i.updateDue(e)
		key := i.key()
		if e.byVRID[key] == nil {
			e.byVRID[key] = i
		}
		i.indexForms(e)
		for _, v := range i.all {
			a := v.Prefix.Addr()
			if o := first[a]; o != nil && o != i {
				e.common[a] = true
			}
			first[a] = i
		}
		for _, v := range slices.Concat(i.all, addresses(i.host.Wanted())) {
			e.vips[v.Prefix.Addr()] = true
		}
	}
}

func (e *Elector) emit(a event.Action) { e.out = append(e.out, a) }

// notify passes on what somebody is to hear of.
func (e *Elector) notify(n event.Notify) {
	if len(n.Commands) > 0 || n.Fifo || n.Mail {
		e.emit(n)
	}
}

func (e *Elector) report(en event.Entry) {
	e.causes.Mark(&en)
	e.emit(event.Report{Entry: en})
}

// configure matches instances by interface and VRID, as keepalived does at a reload, so that
// renaming one keeps its state; what did not change goes on undisturbed. In a cluster one keeps it
// with another VRID too: the other members know both, see counterpart.
func (e *Elector) configure(c event.Configure) {
	clustered := c.Generation > 0 && e.generation > 0
	e.remember(c)
	e.staged = nil
	e.generation, e.idle = c.Generation, c.None
	e.logUnknown = c.Config.Global.LogUnknownVRIDs.V
	e.configureTrackers(c.Config)

	e.inheritStatic()
	e.configureStatic(c.Config)
	e.fenceChanged()
	e.watch.anew, e.touchedAt = true, 0
	names, vmacs := nameVMACs(c.Config)
	groups := trackedStatic(c.Config)
	var next []*instance
	kept := map[*instance]*config.Instance{}
	for _, ci := range c.Config.Instances {
		i := e.predecessor(ci, c.Config, clustered)
		if i != nil && kept[i] == nil && i.names.equal(names[ci]) {
			kept[i] = ci
			if was := i.cfg.Name; was != ci.Name {
				e.report(event.Entry{Event: event.EventConfigRenamed, Instance: ci.Name, Detail: was + event.RenamedTo + ci.Name})
			}
		} else {
			i = newInstance(ci, &c.Config.Global, names[ci], groups[ci.Name])
			e.tellClock(i)
			i.m.Step(e.now, e.keys.ForVRRP())
			if clustered && i.succeeds(e.instances) {
				i.heir = e.now + i.m.MasterDownInterval() - ci.AdvertInt.V
			}
		}
		next = append(next, i)
	}
	old := slices.DeleteFunc(e.instances, func(i *instance) bool { return kept[i] != nil })
	e.instances = next
	for _, i := range old {
		i.at = -1
	}
	e.index()
	e.forget()
	for _, i := range next {
		if ci := kept[i]; ci != nil {
			i.static = groups[ci.Name]
			i.reconfigure(e, ci, &c.Config.Global)
		} else {
			i.learn(e, i.cfg, i.global)
		}
	}
	e.index() // now with the new addresses
	e.configureGroups(c.Config)
	for _, i := range next {
		i.timing = c.Config.Timing(i.cfg)
		limits := i.m.Limits()
		limits.YieldAfterStall = i.timing.Auto && i.timing.DeadInterval > 0
		i.step(e, vrrp.Constrain{Limits: limits})
	}
	e.needLeases()
	if e.catchUp.on && e.flowsWait() == 0 {
		e.catchUp.on = false
	}
	e.restrain()
	e.inherit()
	e.refuseInherited()
	for _, i := range old {
		state := "FAULT" // keepalived: a deleted instance notifies FAULT unless it has notify_deleted
		if i.cfg.NotifyDeleted != nil {
			state = "DELETED"
		}
		i.followed = slices.ContainsFunc(next, func(n *instance) bool { return n.heir > 0 && n.shares(i) })
		i.stop(e, state)
		if i.lent() {
			e.leave(i.listHeld()...)
		}
		e.reconsider(i, nil, false)
		e.leaseFence.leaves(i, i.all, nil)
	}
	e.fenceChanged()
	e.configureVMACs(vmacs)
	e.configureHandover(c.Config)

	wanted := map[string]bool{}
	for _, t := range e.static.Wanted() {
		if t.Kind() == netstate.Address {
			wanted[t.Dev] = true
		}
	}
	for _, i := range e.instances {
		for _, name := range i.watched {
			wanted[name] = true
		}
	}
	for _, g := range e.groups {
		for _, t := range g.cfg.TrackIfaces {
			wanted[t.Name] = true
		}
	}
	for _, name := range sortedKeys(wanted) {
		l := e.links[name]
		if l == nil {
			l = &link{Link: event.Link{Name: name},
				tracker: vrrp.NewTracker(vrrp.TrackerConfig{Kind: vrrp.TrackInterface, Name: name})}
			e.links[name] = l
		} else if slices.Equal(l.sources, e.sourcesOn(name)) {
			continue
		}
		l.sources = e.sourcesOn(name)
		e.emit(event.Watch{Interface: name, Sources: l.sources})
	}
	e.delayed = nil
	for _, name := range sortedKeys(e.links) {
		l := e.links[name]
		e.delays(l, c.Config.Global.LinkDelays)
		e.listen(l)
		if !wanted[name] {
			delete(e.links, name)
		}
	}
	e.obey()
	e.evaluate()
	e.report(event.Entry{Event: event.EventConfigApplied, Generation: c.Generation,
		Detail: fmt.Sprintf("%s: %d vrrp instances, %s", c, len(e.instances), e.trackersText())})
}

func (e *Elector) received(ev event.Received) {
	vrid, _, ok := ev.Packet.VRID()
	if ok {
		if i := e.recipient(vridKey{ev.Interface, vrid, ev.Packet.Src.Is6()}, ev.Packet); i != nil {
			i.gotAt, i.gotFrom = e.now, ev.Packet.Src
			if i.listening {
				for _, m := range i.movesWith() { // there is a successor
					m.evaluate(e)
				}
			}
			if len(e.evidence) > 0 {
				e.disproved(i, func(c event.Condition) bool {
					return c.Kind == event.EventVRRPFiltered && c.Peer == ev.Packet.Src.String()
				})
			}
			before, strangers := i.refusals, i.strangers
			i.step(e, vrrp.Receive{Packet: ev.Packet})
			i.noteSigned(e)
			// A wrong signature may be anybody's. A stranger may be an owner that was removed: backups
			// that testified to its adverts would keep each other from taking over.
			if i.refusals == before || i.cfg.AuthHMAC == nil && i.strangers == strangers {
				i.hears(ev.Packet, e.now)
				i.hold.extend(e.now, ev.Packet.Src)
				i.reportUnnoticedTenure(e, ev.Packet.Src)
			}
			i.reclaim(e)
			if before > 0 && i.refusals == before {
				e.accepted(i, ev.Packet.Src)
			}
			return
		}
	}
	e.unknown++
	if e.logUnknown && ok {
		if more, ok := e.census.limit.allows(e.now, subject{kind: "unknown", where: ev.Interface,
			vrid: vrid}); ok {
			detail := fmt.Sprintf("Unknown VRID(%d) received on interface(%s) from %s, ignored%s", vrid,
				ev.Interface, ev.Packet.Src, more)
			e.report(event.Entry{Event: event.EventVRRPUnknownVRID, Detail: detail})
		}
	}
}

// Generation is the number of the configuration that runs; 0 before the first or standalone.
func (e *Elector) Generation() int64 { return e.generation }

// sortedKeys makes iteration over a map independent of Go's map order.
func sortedKeys[V any](m map[string]V) []string {
	keys := make([]string, 0, len(m))
	for k := range m {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	return keys
}

// evaluate brings faults, priorities and source addresses of every instance up to date and
// starts those that were waiting for the first news of their interface or scripts.
func (e *Elector) evaluate() {
	for _, i := range e.instances {
		i.evaluate(e)
	}
}

// shutdown releases everything; nothing happens after it.
func (e *Elector) shutdown() {
	for _, i := range e.instances {
		i.goesOn = i.m.State() == vrrp.Backup && strings.HasPrefix(e.shared, "keepalived")
	}
	for _, g := range e.groups {
		g.g.Shutdown(e.now, e.causes.Last)
		g.carryOut(e)
	}
	for _, i := range e.instances {
		i.stop(e, "STOP")
	}
	if e.shared == "" { // else the other program may need them
		e.configureStatic(&config.Config{})
	}
	for _, g := range e.groups { // keepalived tells of groups last
		if !slices.ContainsFunc(g.members, func(i *instance) bool { return i.goesOn }) {
			g.notify(e, "STOP")
		}
	}
	e.configureVMACs(nil)
	e.stopped = true
	e.handOver()
	e.fenceChanged()
	e.renewLeaseFence()
	for _, name := range sortedKeys(e.links) {
		e.listen(e.links[name])
	}
}
