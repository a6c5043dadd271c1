package elector

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"quorate/config"
	"quorate/internal/rules/isolation"
	"quorate/node/internal/event"
	"quorate/node/internal/peers"
	"quorate/node/internal/policy"
	"quorate/vrrp"
)

// neighbours is the director's part of package isolation.
type neighbours struct {
	monitor isolation.Monitor
	changed bool // the instances have to look at the monitor
}

// isolated is an instance's part.
type isolated struct {
	watched    bool // see policy.Decision.WatchLink
	alone      bool // it has heard nobody since its start or fault
	checked    bool // the monitor has been asked since then
	is         bool // see policy.Isolation
	incumbent  bool
	since      time.Duration
	suppressed time.Duration // see spareOthersClients
}

// stances returns the stances of the directors that run the instance.
func (i *instance) stances(e *Elector) []isolation.Stance {
	all := []isolation.Stance{isolation.StanceOf(i.cfg)}
	for _, m := range e.peers.Members {
		if s, runs := m.Stances[i.cfg.Name]; runs {
			all = append(all, s)
		}
	}
	return all
}

// isolation returns the policy's input.
func (i *instance) isolation(e *Elector) policy.Isolation {
	in := policy.Isolation{Is: i.isolated.is, Owner: i.rival.isolated && !i.rival.outranked}
	if !in.Is {
		return in
	}
	for _, m := range i.movesWith() {
		hasBest := m.m.Priority() == m.best && m.own.override == nil
		in.Incumbent = in.Incumbent || m.isolated.incumbent
		in.Unannounced = in.Unannounced || slices.ContainsFunc(m.all, func(v config.Address) bool {
			l := e.links[m.dev(v)]
			return l != nil && l.MAC == [6]byte{}
		})
		in.Unclear = in.Unclear || !hasBest || isolation.Mistakable(uint8(m.cfg.Priority.V), m.own.tracks)
	}
	return in
}

// truePriority returns the priority of a member whose advert says that it is isolated. Any other priority is
// returned as it is. Members run one file, so that one has this director's trackers.
func (i *instance) truePriority(e *Elector, src netip.Addr, advertised uint8) uint8 {
	if !isolation.IsLow(advertised) {
		return advertised
	}
	configured := e.peers.Members.Stance(src, i.cfg.Name).Priority
	if configured == 0 || isolation.Mistakable(configured, i.own.tracks) {
		return advertised
	}
	return vrrp.Evaluate(configured, i.own.tracks).Best
}

// watchesLink reports whether the instance needs to know if its interface reaches other hosts.
func (i *instance) watchesLink() bool {
	elects := i.m.State() == vrrp.Master || i.m.State() == vrrp.Backup
	return i.isolated.watched && i.isolated.alone && elects
}

// linkCheckTime returns when the instance starts to listen for hosts: after one and a half missed adverts. It then
// knows which priority its first advert must have.
func (i *instance) linkCheckTime() time.Duration {
	if i.isolated.checked || !i.watchesLink() {
		return never
	}
	return i.listensSince + i.cfg.AdvertInt.V*3/2
}

func (i *instance) checkLink(e *Elector) {
	if i.linkCheckTime() > e.now {
		return
	}
	l := e.links[i.cfg.Interface.V]
	var directors []netip.Addr
	for _, n := range e.peers.Members {
		addrs := append([]netip.Addr{n.Host}, n.Sources...)
		if at := slices.IndexFunc(addrs, l.onLink); at >= 0 {
			directors = append(directors, addrs[at])
		}
	}
	i.isolated.checked = true
	e.neighbours.monitor.Check(l.Name, directors)
}

// seekOtherOwner follows each advert of this director, which may not pass yet when the port has just opened.
func (i *instance) seekOtherOwner(e *Elector) {
	if i.isolated.is && e.neighbours.monitor.State(i.cfg.Interface.V) == isolation.Meeting {
		i.peers.Announce(e.now)
	}
}

// heardHost takes a packet that ends the silence of an interface. A director that has clients on another network has
// drawn them already, so yielding would only break their connections again.
func (e *Elector) heardHost(ev event.Answered) {
	link := ev.Interface
	servesElsewhere := func(i *instance) bool {
		return i.cfg.Interface.V == link &&
			slices.ContainsFunc(i.all, func(v config.Address) bool { return e.parent(i.dev(v)) != link })
	}
	if ev.Elsewhere && slices.ContainsFunc(e.instances, servesElsewhere) {
		e.neighbours.monitor.Keep(func(other string) bool { return other != link })
		e.neighbours.changed = true
	}
	if !e.neighbours.monitor.Heard(e.now, link) {
		return
	}
	e.neighbours.changed = true
	for _, i := range e.instances {
		if i.m.State() == vrrp.Master && i.cfg.Interface.V == link && i.isolated.is {
			i.step(e, vrrp.Reassert{}) // another owner answers an advert at once
		}
	}
}

// updateIsolation follows each transition.
func (i *instance) updateIsolation(e *Elector, t vrrp.Transition) {
	s := &i.isolated
	if t.From == vrrp.Init || t.From == vrrp.Fault {
		s.alone, s.checked = true, false
	}
	if t.From == vrrp.Master && !s.is {
		s.incumbent = true
	}
	if t.Reason == vrrp.ReasonIsolated {
		i.metMaster(e)
	}
	e.neighbours.changed = e.neighbours.changed || s.checked && s.alone
}

// metMaster records that another router is MASTER.
func (i *instance) metMaster(e *Elector) {
	if i.m.State() != vrrp.Master {
		i.isolated.incumbent, i.isolated.alone = false, false
	}
	changed := e.neighbours.monitor.Heard(e.now, i.cfg.Interface.V)
	e.neighbours.changed = e.neighbours.changed || changed || i.isolated.is
}

// breakTie follows an advert, which the protocol ignores if it has this master's own low priority.
func (i *instance) breakTie(e *Elector, src netip.Addr, advertised uint8) {
	if tied, loses := i.peers.Tie(src, advertised); tied && loses {
		i.react(e, peers.BetterMaster{Master: src, Priority: advertised + 1})
	}
}

// expectReturn has a MASTER announce once more after the advert of an isolated or drained one. Until that one
// has removed the VIPs, its packets can undo the first announcement.
func (i *instance) expectReturn(e *Elector, priority uint8) {
	const removal = 250 * time.Millisecond
	isLow := priority != vrrp.PriorityStop && priority <= isolation.Incumbent
	if i.m.State() == vrrp.Master && i.isolated.watched && isLow {
		i.second.announceAt, i.second.afterReturn = e.now+removal, true
	}
}

// askNeighbours runs at the end of each step.
func (e *Elector) askNeighbours() {
	n := &e.neighbours
	at, wanted := n.monitor.Deadline()
	isDue := wanted && at <= e.now
	if !isDue && !n.changed {
		return
	}
	n.changed = false
	vips := map[string][]netip.Addr{} // by watched interface
	for _, i := range e.instances {
		if link := i.cfg.Interface.V; i.watchesLink() {
			vips[link] = append(vips[link], i.addrs()...)
		}
	}
	n.monitor.Keep(func(link string) bool { return len(vips[link]) > 0 })
	if isDue {
		if a, asks := n.monitor.Next(e.now); asks {
			e.emit(event.AskNeighbour{Ask: a, VIPs: vips[a.Interface]})
		}
	}
	e.applyIsolation()
}

// applyIsolation gives the monitor's states to the instances. A sync group is isolated only if all its members are,
// because one working interface is enough to prevent a second owner.
func (e *Elector) applyIsolation() {
	state := func(i *instance) isolation.State { return e.neighbours.monitor.State(i.cfg.Interface.V) }
	reaches := func(i *instance) bool { return !i.watchesLink() || state(i) < isolation.Silent }
	var changed []*instance
	for _, i := range e.instances {
		if i.isolated.checked && state(i) == isolation.Connected {
			i.isolated.alone = false
		}
		if is := !slices.ContainsFunc(i.movesWith(), reaches); is != i.isolated.is {
			i.isolated.is, i.isolated.since = is, e.now
			changed = append(changed, i)
		}
	}
	for _, i := range changed { // only now, so that the members of a sync group agree
		i.react(e, nil)
	}
	for _, i := range e.instances {
		i.spareOthersClients(e)
	}
}

// hearsNobody reports whether the instance holds the VIPs with the low priority, and no packet has arrived yet.
func (i *instance) hearsNobody(e *Elector) bool {
	isLow := i.m.State() == vrrp.Master && i.m.Advertised() < i.m.Priority()
	return isLow && e.neighbours.monitor.State(i.cfg.Interface.V) == isolation.Silent
}

// reachesNobody is the remark that explains the low priority in the adverts.
func (i *instance) reachesNobody(e *Elector) (c event.Condition, is bool) {
	if !i.hearsNobody(e) {
		return c, false
	}
	return event.Condition{Kind: event.EventVRRPIsolated, Subject: i.cfg.Name, Remark: true,
		SinceAt: i.isolated.since,
		Text: fmt.Sprintf("no host answers this director on %s. It holds the VIPs, but advertises priority "+
			"%d, and will yield to an owner that has served meanwhile", i.cfg.Interface.V, i.m.Advertised()),
		Todo: "if other hosts on that network are up, check the switch port's VLAN and spanning tree state",
	}, true
}
