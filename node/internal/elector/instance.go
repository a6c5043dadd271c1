package elector

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"quorate/config"
	"quorate/node/internal/admission"
	"quorate/node/internal/event"
	"quorate/node/internal/peers"
	"quorate/node/internal/policy"
	"quorate/vrrp"
)

// instance is one vrrp_instance: the protocol machine and everything that belongs to it on this host.
type instance struct {
	cfg     *config.Instance
	global  *config.Global
	m       *vrrp.Instance
	group   *group // nil if it is in none
	at      int    // its position in Elector.instances; -1 once it is removed
	started bool
	ticked  time.Duration // when its deadline last came

	all    []config.Address // the addresses that it holds as MASTER
	names  vmacNames
	source netip.Addr
	// ifaces, sorted, cause a fault when down: its own, those of its addresses, those that it tracks
	// without a weight, and static.
	ifaces  []string
	static  []string // of static addresses, routes and rules with the instance in their track_group
	watched []string // ifaces, those tracked with a weight, and those of addresses with no_track
	faults  []vrrp.FaultCause
	roles   []string // the "primary" scripts behind the last of faults

	formats  admission.Formats
	rx       traffic
	peers    *peers.Instance
	own      ownership
	known    knownOwner
	rival    rival
	isolated isolated

	succession policy.Succession
	// awaitsPredecessor is until when the silent owner that this primary has replaced may return as MASTER.
	awaitsPredecessor time.Duration
	// rivalFrom is when the owner would have noticed a hang that began before this director was promoted.
	rivalFrom time.Duration

	start startup
	host  instanceHost
	fence leaseDeadline

	listensSince time.Duration // when it last left INIT or FAULT
	other        otherOwner
	follow       following
	// continued: a keepalived on this host carries on with the instance. It has run its own scripts,
	// and a stop script here would undo their work.
	continued bool

	second     secondMaster
	audit      audit
	observer   arpObserver
	splitBrain splitBrain
	tenure     event.Tenure // the last one, in instants
	foreign    suppression

	last    lastTransition
	moves   []Transitions
	best    uint8  // the priority if everything tracked were healthy
	lowered string // what is not, and what that costs
	limit   rateLimit
}

type lastTransition struct {
	at             time.Duration
	reason, detail string
	cause          uint64
	trigger        string
}

func (e *Elector) newInstance(c *config.Instance, g *config.Global, n vmacNames, static []string) *instance {
	i := &instance{m: vrrp.New(admission.RouterConfig(c, g)), at: -1, names: n, static: static,
		host: instanceHost{extraAt: never, sweepAt: never}, audit: audit{due: never}}
	i.peers = e.peers.Add(i.m)
	i.setConfig(c, g)
	e.tellClock(i)
	i.m.Step(e.now, admission.Keys(e.keys))
	return i
}

// setConfig stores a configuration and what is derived from it.
func (i *instance) setConfig(c *config.Instance, g *config.Global) {
	i.cfg, i.global = c, g
	i.all = c.Addresses()
	for k := range i.all {
		if i.all[k].Dev == c.Interface.V {
			i.all[k].Dev = "" // the default, written out
		}
	}
	i.ifaces = []string{c.Interface.V}
	for _, v := range i.all {
		if !v.NoTrack {
			i.ifaces = append(i.ifaces, i.dev(v))
		}
	}
	for _, t := range c.TrackIfaces {
		i.ifaces = append(i.ifaces, t.V)
	}
	i.ifaces = slices.Concat(i.ifaces, routedBy(c), i.static)
	slices.Sort(i.ifaces)
	i.ifaces = slices.Compact(i.ifaces)
	i.watched = slices.Clone(i.ifaces)
	for _, v := range i.all {
		i.watched = append(i.watched, i.dev(v))
	}
	for _, t := range c.WeightedIfaces {
		i.watched = append(i.watched, t.Name)
	}
	slices.Sort(i.watched)
	i.watched = slices.Compact(i.watched)
}

// vips returns the addresses to add as MASTER.
func (i *instance) vips() []config.Address {
	if len(i.host.own) == 0 {
		return slices.Clone(i.all)
	}
	return slices.DeleteFunc(slices.Clone(i.all), func(v config.Address) bool { return i.owns(i.place(v)) })
}

func (i *instance) owns(p place) bool { return slices.Contains(i.host.own, p) }

// findOwn separates the host's own addresses from those that a killed worker left. An address in the
// checkpoint is not the host's own. Neither is one with the VIP's exact prefix, unless the interface has
// no other.
func (i *instance) findOwn(e *Elector) {
	i.host.own = nil
	if i.cfg.Priority.V != vrrp.PriorityOwner {
		return
	}
	held := i.host.state.Held()
	for _, v := range i.all {
		l := e.links[i.dev(v)]
		if l == nil || slices.ContainsFunc(held, i.thing(v).SameAs) {
			continue
		}
		for _, p := range prefixes(l.Link) {
			alone := !slices.ContainsFunc(prefixes(l.Link), func(p netip.Prefix) bool { return !e.isVIP(l.Name, p.Addr()) })
			if p.Addr() == v.Prefix.Addr() && (p != v.Prefix || alone) {
				i.host.own = append(i.host.own, i.place(v))
				break
			}
		}
	}
}

func (i *instance) dev(a config.Address) string { return i.names.dev(i.cfg, a) }

// evaluate updates the faults, priority and source address, and starts the instance when it is ready.
func (i *instance) evaluate(e *Elector) {
	if !i.linksKnown(e) || i.awaitsLease(e) {
		return
	}
	if !i.started {
		i.findOwn(e)
	}
	adoption := i.adoption(e)
	if listening := adoption == adoptLater; listening != i.start.listening {
		i.start.listening = listening
		i.updateDue(e)
	}
	if i.start.listening {
		return
	}
	adopt, successor := adoption == adoptNow, !i.started && e.now < i.start.inheritUntil
	joining := !i.started && !adopt && i.runByKeepalived(e)
	if joining {
		if i.follow.on, successor = true, false; i.awaitsAdvert(e) {
			return
		}
	} else if !i.started {
		i.follow.on = false
	}
	i.own.tracks, i.own.groupTracks = i.tracks(e), i.groupTracks(e)
	i.own.unconfirmed = i.unconfirmed(e)
	d := i.decide(e, nil)
	start := policy.Start{Inherited: adopt, Successor: successor}
	for !i.started && start.Expires(d.Override) {
		e.overrides.expire(d.Override)
		i.own.override = nil
		d = i.decide(e, nil)
	}
	i.own.passed = i.own.passed || d.Override == i.own.override && !d.CheckFails
	sum := d.Priority
	i.best, i.lowered, i.own.failing = sum.Best, sum.Lowered, sum.Failing
	i.peers.Lowered = sum.Priority < sum.Best
	startsFresh := !adopt && !successor && !i.started
	if startsFresh && sum.Waiting && e.host.suspended == "" {
		return // it might have to start in FAULT
	}
	if startsFresh && !joining && e.host.unprogrammed {
		return
	}
	if src := e.source(i); src.IsValid() && src != i.source {
		i.source = src
		i.updateSettings(e)
		i.step(e, vrrp.SetSource{Addr: src})
	}
	i.updateFollowing(e, sum.Priority)
	joinsMaster := joining && i.follow.mayOwn
	faults := slices.Concat(i.currentFaults(e), sum.Faults, i.keepalivedFaults(e))
	if successor && len(faults) > 0 {
		return // its virtual interface may not exist yet
	}
	if i.roles = sum.Roles; !slices.Equal(faults, i.faults) {
		i.faults = faults
		i.step(e, vrrp.SetFaults{Faults: faults})
	}
	if sum.Priority != i.m.Priority() {
		i.own.next = d.Override
		i.step(e, vrrp.SetPriority{Priority: sum.Priority, Detail: sum.Detail})
	}
	if i.started && (i.follows() != "" || i.m.Limits().ResignOften || i.follow.on || i.isolated.is) {
		i.react(e, nil)
	}
	if i.started && i.m.State() == vrrp.Init && i.startDelay(e) == 0 { // a reload has removed the delay
		i.step(e, vrrp.Startup{})
	}
	if !i.started {
		inherited := len(i.host.state.Held()) > 0
		i.started = true
		i.updateMembers(e)
		i.react(e, nil)
		start.Faulty, start.Forbidden = len(i.faults) > 0, i.m.Limits().Forbid != ""
		start.GroupMaster = i.group != nil && i.group.othersMaster(i)
		i.start.adopting = start.Resumes()
		joins := start.Joins() && !joining
		if joins {
			i.own.lease.grace = e.now + leaseGrace
		}
		startup := vrrp.Startup{Adopt: i.start.adopting || joins, Sequence: i.start.sequence,
			Delay: i.startDelay(e), Listened: i.listened(e)}
		if joining {
			startup.Adopt, startup.Delay = startup.Adopt || joinsMaster && !start.Forbidden, 0
		}
		if joinsMaster && !i.other.heard {
			i.other = otherOwner{until: e.now + BesideGrace(i.cfg.AdvertInt.V), heard: true}
		}
		if i.staysBackup(e) {
			e.known, startup.Delay = backupKnown, 0
		}
		if joining {
			e.known = allKnown
		}
		i.step(e, startup)
		i.start.adopting, e.known = false, nothingKnown
		if inherited && e.host.suspended != "" { // the previous worker ended before it saw the stop
			e.notifyStop([]*instance{i})
		}
	}
}

// startDelay is how long the instance waits before it joins the election. The machine's clock counts from the
// boot. vrrp_delay_after_boot never takes a director out of an election in which it has had a part.
func (i *instance) startDelay(e *Elector) time.Duration {
	if e.elects {
		return i.global.StartupDelay.V
	}
	return max(i.global.StartupDelay.V, i.global.DelayAfterBoot.V-e.now)
}

func (i *instance) linksKnown(e *Elector) bool {
	unknown := func(n string) bool { l := e.links[n]; return l == nil || !l.known }
	if slices.ContainsFunc(i.watched, unknown) {
		return false
	}
	// An interface that has just come up gets its IPv6 address a moment later, which is not a fault.
	if l := e.links[i.cfg.Interface.V]; !i.started && i.is6() && l.up() && l.Trying && !e.source(i).IsValid() {
		return false
	}
	return i.group == nil || !slices.ContainsFunc(i.group.cfg.TrackIfaces,
		func(t config.Track) bool { return unknown(t.Name) })
}

func (i *instance) currentFaults(e *Elector) []vrrp.FaultCause {
	var faults []vrrp.FaultCause
	if e.host.suspended != "" {
		faults = append(faults, vrrp.FaultCause{Reason: vrrp.ReasonServiceStopped, Detail: e.host.suspended})
	}
	switch held := i.cfg.Held(); held.Keyword {
	case "unicast_peer":
		faults = append(faults, vrrp.FaultCause{Reason: vrrp.ReasonNotPeer, Detail: held.Why})
	case "priority":
		faults = append(faults, vrrp.FaultCause{Reason: vrrp.ReasonNoPriority, Detail: held.Why})
	}
	if i.cfg.LacksPeers() {
		faults = append(faults, noPeerFault())
	}
	for _, name := range i.ifaces {
		switch l := e.links[name]; {
		case !l.Exists:
			faults = append(faults, vrrp.FaultCause{Reason: vrrp.ReasonInterfaceDown, Detail: name +
				" does not exist"})
		case !l.up() && name == i.cfg.Interface.V && i.cfg.DontTrackPrimary.V:
		case !l.up():
			faults = append(faults, vrrp.FaultCause{Reason: vrrp.ReasonInterfaceDown, Detail: name +
				" is down"})
		case name == i.cfg.Interface.V && l.notListening[i.socket()] != "":
			faults = append(faults, vrrp.FaultCause{Reason: vrrp.ReasonNoSocket,
				Detail: l.notListening[i.socket()]})
		case name == i.cfg.Interface.V && !e.source(i).IsValid():
			faults = append(faults, vrrp.FaultCause{Reason: vrrp.ReasonNoAddress, Detail: i.noSource() + l.portNote()})
		case name == i.cfg.Interface.V && i.bridged(e):
			faults = append(faults, vrrp.FaultCause{Reason: vrrp.ReasonNoSocket,
				Detail: "adverts cannot be received on " + name + l.portNote()})
		}
	}
	return faults
}

func noPeerFault() vrrp.FaultCause {
	return vrrp.FaultCause{Reason: vrrp.ReasonBadConfig,
		Detail: "unicast_fault_no_peer is set, and unicast_peer lists no address"}
}

func (i *instance) noSource() string {
	name := i.cfg.Interface.V
	if set, ok := i.configuredSource(); ok {
		_, keyword := SourceLine(i.cfg)
		where := "this host"
		if i.cfg.TrackSrcIP.V {
			where = name
		}
		return fmt.Sprintf("%s has no address %s (configured as %s): add the address to %s, or "+
			"correct the configuration",
			where, set,
			keyword, name)
	}
	if i.is6() {
		return name + " has no link-local IPv6 address of its own"
	}
	return name + " has no IPv4 address of its own"
}

// step steps the protocol machine and carries out its actions.
func (i *instance) step(e *Elector, ev vrrp.Event) {
	if i.group != nil {
		i.group.step(e, i, ev)
		return
	}
	i.m.StepCause(e.now, ev, e.causes.Last)
	for _, a := range i.m.Ready() {
		i.handle(e, a)
	}
	i.stepped(e)
}

// stepped follows every step of the protocol machine.
func (i *instance) stepped(e *Elector) {
	i.updateDue(e)
	if src := i.m.OtherMaster(); src.IsValid() && !i.rx.isolated { // an isolated master yields by itself
		i.peers.CheckDelivery(e.now, src)
		e.applyFindings()
	}
}

// tick runs what is due at the given instant.
func (i *instance) tick(e *Elector, due time.Duration, advertsRead bool) {
	i.ticked = e.now
	i.endBoost(e)
	i.extra(e)
	i.announceAgain(e)
	i.runAudit(e)
	i.sweep(e)
	i.reclaim(e)
	if !i.started || i.follow.on {
		i.evaluate(e)
	}
	i.peers.Expire(e.now, due)
	e.applyFindings()
	if advertsRead {
		i.peers.Tick(e.now)
		i.checkLink(e)
	}
	i.step(e, vrrp.Tick{})
}

func (i *instance) handle(e *Elector, a vrrp.Action) {
	switch a := a.(type) {
	case vrrp.Send:
		if prio, ok := a.Packet.Priority(); ok && prio == vrrp.PriorityStop &&
			(i.start.succeeded || i.otherIsMaster(e)) {
			return // another daemon or instance continues to advertise from this address
		}
		if i.withholdsAdvert(e, a.Packet) {
			return
		}
		e.leaseFence.stale = e.leaseFence.stale || i.fence.armed
		i.sentAdvert(e)
		i.seekOtherOwner(e)
		e.emit(event.SendAdvert{Interface: i.cfg.Interface.V, Packet: a.Packet, MAC: i.advertMAC(a.Packet)})
		i.suppressForeign(e) // also after priority 0, or a foreign router would take over
		if a.Packet.Proto == vrrp.ProtocolAH {
			i.noteSequence(e)
		}
		i.noteSigned(e)
	case vrrp.Acquire:
		i.fence.armed, i.fence.until = i.fence.armed || i.start.adopting, 0 // an adopted VIP may have a deadline
		i.grantDeadline(e)
		if !i.start.adopting && len(i.host.state.Held()) == 0 {
			i.suppressResets(e, event.SuppressResets{For: quietAfterTakeover})
			i.expectFinisher(e)
			i.watchGateways(e)
		}
		i.acquire(e)
		e.fence.changed = true
	case vrrp.Release:
		e.fence.changed, e.leaseFence.changed = true, e.leaseFence.changed || i.fence.armed
		i.giveUp(e)
	case vrrp.Announce:
		if i.withholdsAnnouncements(e) {
			return
		}
		i.host.announced = e.now
		i.announce(e, i.all, a.Repeat) // including the host's own addresses
	case vrrp.Transition:
		i.expectOldOwner(e, a)
		i.transition(e, a)
	case vrrp.Note:
		i.note(e, a)
	}
}

// stop ends the instance. state is passed to the notify scripts.
func (i *instance) stop(e *Elector, state string) {
	if !i.started {
		if i.cfg.Priority.V == vrrp.PriorityOwner { // findOwn has not run, so remove only what the checkpoint lists
			for _, v := range i.all {
				if !slices.ContainsFunc(i.host.state.Left(), i.thing(v).SameAs) {
					i.host.own = append(i.host.own, i.place(v))
				}
			}
		}
		i.giveUp(e) // a previous worker may have left something
		return
	}
	i.started = false
	i.step(e, vrrp.Shutdown{})
	i.continued = i.continued || i.other.heard && i.keepsForOther(e)
	if state != "STOP" || !i.continued {
		i.notify(e, state)
	}
}
