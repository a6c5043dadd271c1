package elector

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"quorate/internal/rules/isolation"
	"quorate/node/internal/event"
	"quorate/node/internal/peers"
	"quorate/node/internal/policy"
	"quorate/vrrp"
)

// routineEvery spaces an owner's checks that it still reaches a host. They go with its adverts, which saves a
// wake-up, and take turns among the interfaces.
const routineEvery = 900 * time.Millisecond

// takeoverTraffic is for how long after a takeover the checks are half as frequent. The announcements, the probes that
// follow them and the kernel's requests for the dead owner then use up much of a switch's ARP limit.
const takeoverTraffic = 6 * time.Second

// neighbours is the director's part of package isolation.
type neighbours struct {
	monitor   isolation.Monitor
	routineAt time.Duration // not before
	turn      int
	changed   bool // the instances have to look at the monitor
}

// isolated is an instance's part.
type isolated struct {
	watched    bool // see policy.Decision.WatchLink
	is         bool // see policy.Isolation
	incumbent  bool
	settled    bool // it has served, or heard another MASTER, since its start or fault
	since      time.Duration
	met        time.Duration      // when it last learned of another MASTER
	answer     peers.OwnerFitness // the last one, see truePriority
	answeredAt time.Duration
	suppressed time.Duration // see spareOthersClients
	checked    time.Duration // when it last asked because of overdue adverts
}

// stances returns the stances of all directors, or nil if one is unknown.
func (i *instance) stances(e *Elector) []isolation.Stance {
	all := []isolation.Stance{isolation.StanceOf(i.cfg)}
	for _, m := range e.peers.Members {
		s, runs := m.Stances[i.cfg.Name]
		if m.Stances == nil { // an older release would preempt an owner that is only deaf
			return nil
		} else if runs {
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
		lost := int(m.best) - int(m.m.Priority())
		outranks := func(n event.Neighbour) bool {
			return int(n.Stances[m.cfg.Name].Priority) > m.cfg.Priority.V-lost
		}
		in.Incumbent = in.Incumbent || m.isolated.incumbent
		in.Weakened = in.Weakened || lost > 0 && slices.ContainsFunc(e.peers.Members, outranks)
	}
	return in
}

// notifiesBackup reports whether a program of the user's learns that the instance steps down.
func (i *instance) notifiesBackup() bool {
	inGroup := i.group != nil && cmp.Or(i.group.cfg.NotifyBackup, i.group.cfg.Notify) != nil
	return inGroup || hasFifo(i.global) || cmp.Or(i.cfg.NotifyBackup, i.cfg.Notify) != nil
}

// truePriority returns the priority of a member whose advert says that it is isolated. Any other priority is
// returned as it is. If weights can explain the low priority, the owner may be failing, and only its own
// answer counts.
func (i *instance) truePriority(e *Elector, src netip.Addr, advertised uint8) uint8 {
	if advertised != isolation.Newcomer && advertised != isolation.Incumbent {
		return advertised
	}
	configured := e.peers.Members.Stance(src, i.cfg.Name).Priority
	if int(configured)-i.mostLost() > int(advertised) {
		return configured
	}
	if a := i.isolated.answer; a.Master == src && e.now-i.isolated.answeredAt < i.m.MasterDownInterval() {
		return a.Priority
	}
	return advertised
}

// mostLost returns how far the trackers can lower a priority.
func (i *instance) mostLost() (sum int) {
	for _, t := range i.own.tracks {
		if sum += max(t.Weight, -t.Weight); t.Weight != 0 && t.Config().Kind == vrrp.TrackFile {
			return vrrp.PriorityOwner
		}
	}
	return sum
}

// askTruePriority follows an advert of the owner.
func (i *instance) askTruePriority(e *Elector, src netip.Addr, advertised uint8) {
	isLow := advertised == isolation.Newcomer || advertised == isolation.Incumbent
	if isLow && i.isolated.watched && i.mostLost() > 0 {
		i.peers.AskFitness(e.now, src)
	}
}

// watchesLink reports whether the instance needs to know if its interface reaches other hosts. With notify
// scripts, that is so only after a start or a fault: a cut must not run a script on a director where
// keepalived would run none.
func (i *instance) watchesLink() bool {
	if elects := i.m.State() == vrrp.Master || i.m.State() == vrrp.Backup; !i.isolated.watched || !elects {
		return false
	}
	scripted := func(m *instance) bool { return m.isolated.settled && m.notifiesBackup() }
	return !slices.ContainsFunc(i.movesWith(), scripted)
}

// checkLink asks for hosts on the interfaces of the instance and its sync group.
func (i *instance) checkLink(e *Elector) {
	for _, m := range i.movesWith() {
		l := e.links[m.cfg.Interface.V]
		var directors []netip.Addr
		for _, n := range e.peers.Members {
			addrs := append([]netip.Addr{n.Host}, n.Sources...)
			if at := slices.IndexFunc(addrs, l.onLink); at >= 0 {
				directors = append(directors, addrs[at])
			}
		}
		e.neighbours.monitor.Check(e.now, l.Name, directors)
	}
}

// linkCheckTime returns when a backup asks for hosts: once, after one and a half missed adverts. It then
// knows which priority its first advert must have.
func (i *instance) linkCheckTime() time.Duration {
	heard := max(i.isolated.met, i.last.at)
	if i.m.State() != vrrp.Backup || i.isolated.checked > heard || !i.watchesLink() {
		return never
	}
	return heard + i.m.MasterInterval()*3/2
}

func (i *instance) checkOverdue(e *Elector) {
	if i.linkCheckTime() <= e.now {
		i.isolated.checked = e.now
		i.checkLink(e)
	}
}

// checkRoutinely follows each advert of this director.
func (i *instance) checkRoutinely(e *Elector) {
	n := &e.neighbours
	if !i.watchesLink() {
		return
	}
	state, _ := n.monitor.State(i.cfg.Interface.V)
	n.changed = n.changed || state == isolation.Silent
	if state == isolation.Meeting && i.isolated.is { // adverts may not pass yet, or never
		i.peers.Announce(e.now)
	}
	if i.spareOthersClients(e); e.now < n.routineAt {
		return
	}
	n.routineAt = e.now + routineEvery
	if i.isolated.met != 0 && e.now-i.m.Since() < takeoverTraffic {
		n.routineAt += routineEvery
	}
	if owners := e.watchingOwners(); len(owners) > 0 {
		n.turn++
		owners[n.turn%len(owners)].checkLink(e)
	}
}

// watchingOwners returns one MASTER for each interface that is watched.
func (e *Elector) watchingOwners() (list []*instance) {
	for _, i := range e.instances {
		beside := func(o *instance) bool { return o.cfg.Interface.V == i.cfg.Interface.V }
		if i.m.State() == vrrp.Master && i.watchesLink() && !slices.ContainsFunc(list, beside) {
			list = append(list, i)
		}
	}
	return list
}

func (e *Elector) neighbourAnswered(ev event.Answered) {
	n := &e.neighbours
	was, _ := n.monitor.State(ev.Interface)
	n.monitor.Answered(e.now, ev.Interface, ev.Addr)
	state, _ := n.monitor.State(ev.Interface)
	n.changed = n.changed || was != isolation.Doubted
	for _, i := range e.instances {
		switch {
		case i.m.State() != vrrp.Master || i.cfg.Interface.V != ev.Interface:
		case !i.isolated.is:
			i.isolated.incumbent, i.isolated.settled = true, true
		case was != state: // another owner answers an advert at once
			i.step(e, vrrp.Reassert{})
		}
	}
}

// resumeIsolation runs before an instance adopts the VIPs of a worker that advertised a low priority.
func (i *instance) resumeIsolation(e *Elector, priority uint8) {
	i.isolated.is, i.isolated.since, i.isolated.incumbent = true, e.now, priority == isolation.Incumbent
	i.checkLink(e)
	e.neighbours.monitor.Resume(e.now, i.cfg.Interface.V)
}

// updateIsolation follows each transition.
func (i *instance) updateIsolation(e *Elector, t vrrp.Transition) {
	state, _ := e.neighbours.monitor.State(i.cfg.Interface.V)
	if t.From == vrrp.Init || t.From == vrrp.Fault {
		i.isolated.settled = false
	}
	if t.To == vrrp.Master && state == isolation.Connected {
		i.isolated.incumbent, i.isolated.settled = true, true
	}
	if t.Reason == vrrp.ReasonIsolated {
		i.metMaster(e)
	}
	e.neighbours.changed = e.neighbours.changed || i.isolated.is
}

// metMaster records that another router is MASTER.
func (i *instance) metMaster(e *Elector) {
	i.isolated.met = e.now
	if i.m.State() != vrrp.Master {
		i.isolated.incumbent, i.isolated.settled = false, i.m.State() == vrrp.Backup
		e.neighbours.changed = e.neighbours.changed || i.isolated.is
	}
	e.neighbours.monitor.Heard(e.now, i.cfg.Interface.V)
}

// breakTie follows an advert, which the protocol ignores if it has this master's own low priority.
func (i *instance) breakTie(e *Elector, src netip.Addr, advertised uint8) {
	if tied, loses := i.peers.Tie(src, advertised); tied && loses {
		i.react(e, peers.BetterMaster{Master: src, Priority: advertised + 1})
	}
}

// expectReturn has a MASTER announce once more after the advert of an isolated one. Until that one has
// removed the VIPs, its packets can undo the first announcement.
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
	if at, wanted := n.monitor.Deadline(); wanted && at <= e.now {
		n.monitor.Keep(func(name string) bool {
			return slices.ContainsFunc(e.instances,
				func(i *instance) bool { return i.watchesLink() && i.cfg.Interface.V == name })
		})
		if a, due := n.monitor.Next(e.now); due {
			e.emit(event.AskNeighbour(a))
		}
		if n.monitor.Missed() { // the interfaces may share a port
			for _, i := range e.watchingOwners() {
				i.checkLink(e)
			}
		}
		n.changed = true
	}
	if !n.changed {
		return
	}
	n.changed = false
	var changed []*instance
	for _, i := range e.instances {
		if is := i.isIsolated(e); is != i.isolated.is {
			changed = append(changed, i)
		}
	}
	for _, i := range changed { // only now, so that the members of a sync group agree
		i.isolated.is, i.isolated.since = !i.isolated.is, e.now
	}
	for _, i := range changed {
		i.react(e, nil)
		i.spareOthersClients(e)
		e.emit(event.Remember{})
	}
}

// isIsolated implements policy.Isolation.Is. In a sync group it must hold for all members, because one
// working interface is enough to prevent a second owner.
func (i *instance) isIsolated(e *Elector) bool {
	return !slices.ContainsFunc(i.movesWith(), func(m *instance) bool {
		state, since := e.neighbours.monitor.State(m.cfg.Interface.V)
		switch {
		case !m.watchesLink() || state == isolation.Connected || state == isolation.Doubted:
			return true
		case m.m.State() == vrrp.Backup:
			return m.isolated.met >= since
		}
		// An owner keeps its priority until its backups have missed enough adverts to take over.
		adverts := time.Duration(cmp.Or(m.cfg.DownTimerAdverts.V, 3))
		replaced := m.peers.LastSent()-since >= (adverts-1)*m.cfg.AdvertInt.V-vrrp.CrossingTime
		return !m.isolated.is && (state != isolation.Silent || !replaced)
	})
}

// reachesNobody is the remark that explains the low priority in the adverts.
func (i *instance) reachesNobody(e *Elector) (c event.Condition, is bool) {
	state, _ := e.neighbours.monitor.State(i.cfg.Interface.V)
	if i.m.State() != vrrp.Master || i.m.Advertised() == i.m.Priority() || state != isolation.Silent {
		return c, false
	}
	return event.Condition{Kind: event.EventVRRPIsolated, Subject: i.cfg.Name, Remark: true,
		SinceAt: i.isolated.since,
		Text: fmt.Sprintf("no host answers this director on %s. It holds the VIPs, but advertises priority "+
			"%d, and will yield to an owner that has served meanwhile", i.cfg.Interface.V, i.m.Advertised()),
		Todo: "if other hosts on that network are up, check the switch port's VLAN and spanning tree state",
	}, true
}
