package elector

import (
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"time"

	"quorate/config"
	"quorate/node/internal/event"
	"quorate/node/netstate"
	"quorate/vrrp"
)

// instance is one vrrp_instance: the protocol machine and what belongs to it on this host.
type instance struct {
	cfg     *config.Instance
	names   vmacNames
	extraAt time.Duration   // of garp_extra_if, never for none
	group   *group          // nil: it is in none
	order   *event.VIPOrder // nil: as configured
	over    *event.VIPOrder // an order that ends now
	global  *config.Global
	m       *vrrp.Instance
	at      int              // its place in Elector.instances, -1 when it is no more there
	all     []config.Address // what it holds while MASTER
	// its own, those of its addresses and those it tracks without a weight: one that is down is a
	// fault; sorted
	ifaces []string
	// of lines of static_ipaddress and the like that have it in their track_group; these are in
	// ifaces too
	static  []string
	watched []string // and those with a weight, and of addresses with no_track
	started bool
	// own are virtual addresses that are this host's own: of an address owner (priority 255), on
	// the interface before this instance came. They are neither added nor removed.
	own []netip.Addr
	// host is what it has of the host: addresses, routes and rules.
	host netstate.Owner
	// later says when addresses were added to those that were held already.
	later   map[netip.Addr]time.Duration
	refused []netip.Addr // while it does not accept packets for them
	// inherited: the worker before this one held something for it, see adoption.
	inherited, adopting bool
	listening           bool          // see adoption
	listenUntil         time.Duration // see adoption
	owned               *event.Owned  // nil: it was no owner, or its worker did not say since when
	signed              time.Duration // the clock by which its adverts are signed, as noted for Recovered
	heir                time.Duration // until then it may begin as owner, see succeeds
	followed            bool          // by such ones: the owner does not leave
	// sequences is what Held says of the sequence numbers, see noteSequence.
	sequences uint32
	// previous and staged are address lists other members may send instead of ours: they run the
	// generation before, or the one about to be activated.
	previous, staged []netip.Addr
	dialects         vrrp.SetDialects
	other            otherOwner
	// A keepalived on this host goes on with what is stopped here, as owner or as backup. It has run its
	// own scripts: one for a stop would undo what they have done.
	goesOn         bool
	known          knownOwner // as last counted
	source         netip.Addr
	gotAt          time.Duration // the last packet
	gotFrom        netip.Addr
	voices         [2]voice      // see Testify
	muteSince      time.Duration // see muted
	waitsSince     time.Duration // see waits
	doubt          doubt
	heedless       rival
	claimed        uint64        // the question by which it has told that it is owner
	better         doubt         // whether another owner is, see contested
	kept           bool          // its VIPs have a deadline in the timed fence
	alive          time.Duration // that deadline
	timing         config.Timing
	hold           hold
	advertised     time.Duration // when it last sent an advert
	announced      time.Duration // when it last announced its VIPs
	replaced       netip.Addr    // the owner that it followed before it took over
	unnoticedBy    netip.Addr    // see reportUnnoticedTenure
	won            time.Duration // when it first prevailed over the latest second owner
	answeredMember time.Duration // see answersClaim
	finished       time.Duration // see notifySecondOwner
	proof          proof
	seen           [2]spotted    // see sighted
	soughtAt       time.Duration // see sought
	double         double
	reign          event.Reign   // the last, see abdicate
	sweepAt        time.Duration // see sweep
	deafSince      time.Duration // see deaf
	lease          lease
	rivaled, bidAt time.Duration // see outbid
	refusals       uint64        // adverts refused with this configuration
	strangers      uint64        // adverts refused because the sender is no member
	faults         []vrrp.FaultCause
	changed        time.Duration // of the last transition
	reason         string
	detail         string
	cause          uint64
	trigger        string
	limit          rateLimit
	best           uint8                        // the priority with everything tracked in order
	lowered        string                       // what is not, and what it costs
	missed         map[vrrp.RejectReason]uint64 // adverts for it that came another way, see cannotReceive
	moves          []Transitions
}

func newInstance(c *config.Instance, g *config.Global, n vmacNames, static []string) *instance {
	i := &instance{m: vrrp.New(vrrpConfig(c, g)), at: -1, names: n, extraAt: never, static: static,
		proof: proof{due: never}, sweepAt: never}
	i.setConfig(c, g)
	return i
}

// setConfig takes a configuration and what is often asked of it.
func (i *instance) setConfig(c *config.Instance, g *config.Global) {
	i.cfg, i.global = c, g
	i.all = c.Addresses()
	for k := range i.all {
		if i.all[k].Dev == c.Interface.V {
			i.all[k].Dev = "" // the same, written out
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

// vips are the addresses to add while MASTER.
func (i *instance) vips() []config.Address {
	if len(i.own) == 0 {
		return slices.Clone(i.all)
	}
	return slices.DeleteFunc(slices.Clone(i.all),
		func(v config.Address) bool { return i.owns(v.Prefix.Addr()) })
}

func (i *instance) owns(a netip.Addr) bool { return slices.Contains(i.own, a) }

// findOwn tells the host's own addresses from those a killed predecessor left. What that one noted
// is not the host's own; neither is an address just as it would have been added, unless the
// interface has no other to live with.
func (i *instance) findOwn(e *Elector) {
	i.own = nil
	if i.cfg.Priority.V != vrrp.PriorityOwner {
		return
	}
	held := i.host.Held()
	for _, v := range i.all {
		l := e.links[i.dev(v)]
		if l == nil || slices.ContainsFunc(held, i.thing(v).SameAs) {
			continue
		}
		for _, p := range l.All() {
			alone := !slices.ContainsFunc(l.All(), func(p netip.Prefix) bool { return !e.vips[p.Addr()] })
			if p.Addr() == v.Prefix.Addr() && (p != v.Prefix || alone) {
				i.own = append(i.own, p.Addr())
				break
			}
		}
	}
}

func (i *instance) dev(a config.Address) string { return i.names.dev(i.cfg, a) }

// reconfigure keeps the state. Members that run the generation before for a moment longer still
// send its address list; it stays accepted until the next change.
func (i *instance) reconfigure(e *Elector, c *config.Instance, g *config.Global) {
	prev, next := vrrpConfig(i.cfg, i.global), vrrpConfig(c, g)
	same := reflect.DeepEqual(prev, next)
	e.reconsider(i, c, same)
	if !i.started && e.shared == "" {
		known := func(t netstate.Thing) bool { return slices.ContainsFunc(i.host.Left(), t.SameAs) }
		i.host.Inherit(slices.DeleteFunc(i.things(i.all), known)...)
	}
	if !slices.Equal(prev.Addrs, next.Addrs) {
		i.previous = prev.Addrs
	}
	i.learn(e, c, g)
	had := i.all
	i.setConfig(c, g)
	e.leaseFence.leaves(i, had, i.all)
	i.meet(e)
	i.staged = nil
	i.findOwn(e)
	next.AltAddrs = i.alternates()
	held, was := i.added(), i.m.State()
	defer func() {
		if was == vrrp.Master && i.m.State() == vrrp.Master && slices.Equal(prev.Addrs, next.Addrs) { // else the machine has all announced
			i.announceNew(e, held)
		}
	}()
	if same {
		if i.m.State() == vrrp.Master {
			i.acquire(e) // labels, excluded addresses and the like are no business of the protocol
		}
		return
	}
	i.step(e, vrrp.Reconfigure{Config: next, Keep: e.generation > 0})
}

// announceNew announces what a reload has added to the addresses that are not advertised.
func (i *instance) announceNew(e *Elector, before map[netip.Addr]bool) {
	for range i.cfg.GARPMasterRepeat.V {
		for _, v := range i.vips() {
			if !before[v.Prefix.Addr()] {
				e.emit(event.SendARP{Interface: i.dev(v), Addr: v.Prefix.Addr()})
			}
		}
	}
}

// stage accepts the address lists of a generation that some members will activate before this one,
// or none with nil.
func (e *Elector) stage(c *config.Config) {
	e.staged = c
	defer e.dialects()
	for _, i := range e.instances {
		i.staged = nil
		if c != nil {
			if at := slices.IndexFunc(c.Instances, i.matches); at >= 0 {
				i.staged = addrs(c.Instances[at].VIPs)
			}
		}
		i.step(e, vrrp.SetAlternates{Lists: i.alternates()})
	}
}

func (i *instance) alternates() [][]netip.Addr {
	var lists [][]netip.Addr
	for _, l := range [][]netip.Addr{i.previous, i.staged} {
		if len(l) > 0 {
			lists = append(lists, l)
		}
	}
	return lists
}

// evaluate tells the protocol machine of faults, priority and source address.
func (i *instance) evaluate(e *Elector) {
	if !i.linksKnown(e) || i.awaitsLease(e) {
		return
	}
	if !i.started {
		i.findOwn(e)
	}
	adoption := i.adoption(e)
	if listening := adoption == adoptLater; listening != i.listening {
		i.listening = listening
		i.updateDue(e)
	}
	if i.listening {
		return
	}
	adopt, heir := adoption == adoptNow, !i.started && e.now < i.heir
	if !i.started && !adopt && !heir && i.order != nil && !i.order.Drains() {
		i.lost(e)
		i.order = nil
	}
	sum := i.held(i.ordered(vrrp.Evaluate(i.basePriority(), i.tracks(e))))
	i.best, i.lowered = sum.Best, sum.Lowered
	if !adopt && !heir && !i.started && sum.Waiting {
		return // it might have to start in FAULT
	}
	if src := e.source(i); src.IsValid() && src != i.source {
		i.source = src
		i.step(e, vrrp.SetSource{Addr: src})
	}
	faults := append(i.currentFaults(e), sum.Faults...)
	if heir && len(faults) > 0 {
		return // its virtual interface may be on its way
	}
	if !slices.Equal(faults, i.faults) {
		i.faults = faults
		i.step(e, vrrp.SetFaults{Faults: faults})
	}
	if sum.Priority != i.m.Priority() {
		i.step(e, vrrp.SetPriority{Priority: sum.Priority, Detail: sum.Detail})
	}
	if !i.started {
		i.started = true
		i.meet(e)
		why, _ := i.unleased(e)
		i.setLease(e, why)
		i.adopting = adopt && len(i.faults) == 0 && why == ""
		joins := (heir || i.group != nil && i.group.othersMaster(i)) && len(i.faults) == 0
		if joins {
			i.lease.regain = e.now + regainTime
		}
		i.step(e, vrrp.Startup{Adopt: i.adopting || joins, Sequence: i.sequences,
			Delay: i.global.StartupDelay.V, Listened: i.listened(e)})
		i.adopting = false
	}
}

func (i *instance) linksKnown(e *Elector) bool {
	unknown := func(n string) bool { l := e.links[n]; return l == nil || !l.known }
	if slices.ContainsFunc(i.watched, unknown) {
		return false
	}
	// An interface that has just come up gets its IPv6 address in a moment: that is no fault to tell of.
	if l := e.links[i.cfg.Interface.V]; !i.started && i.is6() && l.up() && l.Trying && !e.source(i).IsValid() {
		return false
	}
	return i.group == nil || !slices.ContainsFunc(i.group.cfg.TrackIfaces,
		func(t config.Track) bool { return unknown(t.Name) })
}

func (i *instance) currentFaults(e *Elector) []vrrp.FaultCause {
	var faults []vrrp.FaultCause
	switch held := i.cfg.Held(); held.Keyword {
	case "unicast_peer":
		faults = append(faults, vrrp.FaultCause{Reason: vrrp.ReasonNotPeer, Detail: held.Why})
	case "priority":
		faults = append(faults, vrrp.FaultCause{Reason: vrrp.ReasonNoPriority, Detail: held.Why})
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
		case name == i.cfg.Interface.V && l.notListening[i.socket().Plain()] != "":
			faults = append(faults, vrrp.FaultCause{Reason: vrrp.ReasonNoSocket,
				Detail: l.notListening[i.socket().Plain()]})
		case name == i.cfg.Interface.V && !e.source(i).IsValid():
			faults = append(faults, vrrp.FaultCause{Reason: vrrp.ReasonNoAddress, Detail: i.noSource()})
		}
	}
	return faults
}

func (i *instance) noSource() string {
	name := i.cfg.Interface.V
	if set, ok := i.configuredSource(); ok {
		_, keyword := SourceLine(i.cfg)
		where := "this host"
		if i.cfg.TrackSrcIP.V {
			where = name
		}
		return fmt.Sprintf("%s has no address %s (%s): add it to %s, or correct the configuration",
			where, set,
			keyword, name)
	}
	if i.is6() {
		return name + " has no link-local IPv6 address of its own"
	}
	return name + " has no IPv4 address of its own"
}

// step feeds the protocol machine and turns its actions into the host's.
func (i *instance) step(e *Elector, ev vrrp.Event) {
	if i.group != nil {
		i.group.step(e, i, ev)
		return
	}
	i.m.StepCause(e.now, ev, e.causes.Last)
	for _, a := range i.m.Ready() {
		i.handle(e, a)
	}
	i.updateDue(e)
	i.wonder(e)
}

func (i *instance) handle(e *Elector, a vrrp.Action) {
	switch a := a.(type) {
	case vrrp.Send:
		if prio, ok := a.Packet.Priority(); ok && prio == vrrp.PriorityStop &&
			(i.followed || i.besideOwner(e)) {
			return // the other program's adverts go on from the same address: the owner does not leave
		}
		e.leaseFence.stale = e.leaseFence.stale || i.kept
		i.sentAdvert(e)
		e.emit(event.SendAdvert{Interface: i.cfg.Interface.V, Packet: a.Packet, MAC: i.transmitMAC()})
		i.outbid(e) // also after the last word, or a stranger would be the next owner
		if a.Packet.Proto == vrrp.ProtocolAH {
			i.noteSequence(e)
		}
		i.noteSigned(e)
	case vrrp.Acquire:
		i.kept, i.alive = i.kept || i.adopting, 0 // who adopts does not know how long it was silent
		i.grantDeadline(e)
		i.acquire(e)
		e.fence.changed = true
	case vrrp.Release:
		e.fence.changed, e.leaseFence.changed = true, e.leaseFence.changed || i.kept
		i.giveUp(e)
	case vrrp.Announce:
		if i.awaitsRival(e) {
			return
		}
		i.announced = e.now
		for range a.Repeat {
			for _, v := range i.all { // also those that are the host's own
				e.emit(event.SendARP{Interface: i.dev(v), Addr: v.Prefix.Addr()})
			}
		}
	case vrrp.Transition:
		i.transition(e, a)
	case vrrp.Note:
		i.note(e, a)
	}
}

// stop ends the instance; state is what notify scripts are told, STOP or FAULT.
func (i *instance) stop(e *Elector, state string) {
	if !i.started {
		if i.cfg.Priority.V == vrrp.PriorityOwner { // whose own they are was not found out: only what was noted goes
			for _, v := range i.all {
				if !slices.ContainsFunc(i.host.Left(), i.thing(v).SameAs) {
					i.own = append(i.own, v.Prefix.Addr())
				}
			}
		}
		i.giveUp(e) // it held nothing, but a predecessor may have
		return
	}
	i.started = false
	i.step(e, vrrp.Shutdown{})
	i.goesOn = i.goesOn || i.other.heard && i.lends(e)
	if state != "STOP" || !i.goesOn {
		i.notify(e, state)
	}
}

// updateDue notes the deadline where Elector.Deadline finds it.
func (i *instance) updateDue(e *Elector) {
	if now := (knownOwner{i.owner(), i.other.heard}); now != i.known {
		if i.m.State() == vrrp.Backup {
			i.replaced = i.m.Master()
		}
		i.known = now
		e.owners++
	}
	if i.at < 0 {
		return
	}
	e.due[i.at] = min(i.extraAt, i.doubts(e), i.proof.due, i.sweepAt, i.hold.deadline())
	if at, ok := i.m.Deadline(); ok {
		e.due[i.at] = min(at, e.due[i.at])
	}
	if i.other.until > e.now && i.lent() {
		e.due[i.at] = min(e.due[i.at], i.other.until)
	}
	if i.heir > e.now && !i.started {
		e.due[i.at] = min(e.due[i.at], i.heir)
	}
	if i.listening {
		e.due[i.at] = min(e.due[i.at], i.listenUntil)
	}
	e.firstDue = min(e.firstDue, e.due[i.at])
}
