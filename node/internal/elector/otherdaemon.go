package elector

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"quorate/config"
	"quorate/node/internal/admission"
	"quorate/node/internal/event"
	"quorate/node/netstate"
	"quorate/vrrp"
)

// otherOwner says whether another daemon on this host is master of the instance's virtual router.
type otherOwner struct {
	until time.Duration // it counts as master until then
	heard bool          // it sent adverts; otherwise it only may be master
	vips  []netip.Addr
}

// otherDaemon names the other programs on this host that run VRRP.
type otherDaemon struct {
	name  string // empty if there is none
	since time.Duration

	// In the files of the keepaliveds among them:
	routers map[vridKey]bool
	vips    map[config.ScopedAddr]bool
	vmacs   []event.VMAC
}

// BesideGrace returns how long another daemon counts as master after its last advert: about as long as a
// backup waits.
func BesideGrace(interval time.Duration) time.Duration { return 4 * interval }

// setOtherDaemon records the other VRRP daemons. When the last one is gone, it removes what was kept for
// it.
func (e *Elector) setOtherDaemon(with string) {
	if e.otherDaemon.name == "" && with != "" {
		e.otherDaemon.since = e.now
		// A starting daemon removes the VIPs that it finds.
		e.forgetRepairs(func(r repaired) bool { return e.now-r.last < repairsBeside })
	}
	gone := e.otherDaemon.name != "" && with == ""
	e.fenceChanged()
	e.otherDaemon.name = with
	if e.updateSettings(); !gone {
		return
	}
	e.notifyAfterKeepalived()
	for _, i := range e.instances {
		i.other = otherOwner{}
		if i.started && i.m.State() != vrrp.Master {
			i.release(e)
		}
		i.updateDue(e)
	}
	e.leave()
	if len(e.otherDaemon.routers) > 0 { // an instance may have waited for keepalived's advert
		e.otherDaemon = otherDaemon{}
		e.configureVMACs(e.host.ownVMACs)
		e.releaseFollowers()
		e.evaluate()
	}
}

// otherIsMaster reports whether another daemon on this host advertises the virtual router.
func (i *instance) otherIsMaster(e *Elector) bool {
	return i.other.heard && i.keepsForOther(e)
}

// otherHoldsVIPs is otherIsMaster for status, which need not wait for an advert: a VIP that this daemon
// did not add belongs to the other.
func (i *instance) otherHoldsVIPs(e *Elector) bool {
	if i.otherIsMaster(e) {
		return true
	}
	there := func(v config.Address) bool { return e.links[i.dev(v)].has(v.Prefix.Addr()) }
	young := !i.started || e.now-i.last.at < BesideGrace(i.cfg.AdvertInt.V)
	return e.otherDaemon.name != "" && young && !i.other.heard && !i.hasLeftovers() && slices.ContainsFunc(i.cfg.VIPs, there)
}

// knownOwner is the master as far as an instance knows.
type knownOwner struct {
	addr   netip.Addr
	beside bool
}

// OwnerChanges counts how often an instance has learned of another master, a new router was seen on the wire, or
// this director's fitness has changed. Status changes then, although there is no transition.
func (e *Elector) OwnerChanges() uint64 { return e.masters.changes + e.fitnessChanges }

// owner returns the master's address until it has sent priority 0 or is no longer heard.
func (i *instance) owner() netip.Addr {
	if i.m.State() == vrrp.Backup && i.m.MasterPriority() == vrrp.PriorityStop || i.m.Deserted() {
		return netip.Addr{}
	}
	return i.m.Master()
}

// ownHostAdvert handles an advert of the other daemon. Its priority 0 comes from this director's address,
// so a master must advertise before the backups' skew time ends.
func (e *Elector) ownHostAdvert(ev event.OwnHostAdvert) {
	i := e.index.byVRID[vridKey{ev.Interface, ev.VRID, ev.IPv6}]
	if i == nil && ev.Priority > 0 {
		i = e.followerOf(ev)
	}
	if i == nil || e.otherDaemon.name == "" {
		return
	}
	if ev.Priority > 0 {
		i.other = otherOwner{until: e.now + BesideGrace(max(ev.Interval, i.cfg.AdvertInt.V)), heard: true,
			vips: slices.Clone(ev.VIPs)}
		if !i.started && i.runByKeepalived(e) {
			i.start.sequence, i.follow.on = ev.Sequence, true
		}
		if i.followsKeepalived(e) && i.linksKnown(e) {
			i.compareAdvert(e, ev)
			i.evaluate(e)
		}
		i.updateDue(e)
		return
	}
	i.other = otherOwner{}
	if i.followsKeepalived(e) {
		i.follow.differs, i.follow.priority, i.follow.resigned = "", 0, true
		i.evaluate(e)
	}
	i.step(e, vrrp.Reassert{})
	i.reclaim(e)
	i.updateDue(e)
}

// keepsForOther reports whether released VIPs stay on the host, because the other daemon is or may be
// their master.
func (i *instance) keepsForOther(e *Elector) bool {
	return e.otherDaemon.name != "" && i.other.until > e.now && !i.outranked()
}

// outranked reports whether a better director is master, to which the other daemon yields too.
func (i *instance) outranked() bool {
	return i.m.Master().IsValid() && i.m.MasterPriority() >= i.m.Priority()
}

// giveUp releases what the other daemon does not need.
func (i *instance) giveUp(e *Elector) {
	if i.keepsForOther(e) {
		i.keepForOther(e)
	} else {
		i.release(e)
	}
}

// keepForOther leaves the other daemon's VIPs on the host, and removes those that its adverts do not list.
// The rest is removed when that daemon is no longer master.
func (i *instance) keepForOther(e *Elector) {
	ours := func(v config.Address) bool {
		advertised := slices.ContainsFunc(i.cfg.VIPs, v.SameAs)
		return i.other.vips != nil && advertised && !slices.Contains(i.other.vips, v.Prefix.Addr())
	}
	stay := slices.DeleteFunc(i.host.state.Held(), func(t netstate.Thing) bool {
		return t.Kind() == netstate.Address && ours(t.Address)
	})
	e.plan(netstate.Want{Owner: &i.host.state, Leave: stay})
	i.host.extraAt = never
	i.refuse(e)
	if len(stay) == 0 {
		return
	}
	e.emit(event.Remember{})
	if i.other.heard {
		e.report(event.Entry{Instance: i.cfg.Name, Event: event.EventVRRPLeft,
			Detail: fmt.Sprintf("%s owns these VIPs on this host, so clusterd left them "+
				"in place: %s", e.otherDaemon.name,
				words(admission.Addrs(addresses(stay))))})
	}
}

// reclaim removes what was kept for the other daemon once it is no longer master.
func (i *instance) reclaim(e *Elector) {
	if i.hasLeftovers() && i.started && i.m.State() != vrrp.Master && !i.keepsForOther(e) {
		i.release(e)
	}
}

// hasLeftovers reports whether the host may have something of the instance that it does not want there.
func (i *instance) hasLeftovers() bool { return len(i.host.state.Left()) > 0 }

// OwnerLast is the order in which to stop other daemons, for operators who do not know the owner.
const OwnerLast = ", on the owner's host last"

// coexistence is the condition that another daemon runs VRRP on this host. Until this director has a
// configuration, stopping the other would take the VIPs down.
func (e *Elector) coexistence() event.Condition {
	todo, how := "remove VRRP from the other daemon's configuration"+OwnerLast, vrrp.Case("")
	if strings.HasPrefix(e.otherDaemon.name, "keepalived") {
		todo = "replace keepalived: clusterctl take-over"
		if how = event.CaseStop; e.generations.Running != nil && e.generations.Running.HasStopScripts() {
			how = event.CaseKill
		}
	}
	c := event.Condition{Kind: event.EventVRRPOtherDaemon, Case: how, SinceAt: e.otherDaemon.since,
		Text: e.otherDaemon.name + " also runs VRRP on this host; the two daemons do not receive each other's " +
			"adverts, so both may become owner",
		Todo: todo}
	var owns []string
	for _, i := range e.instances {
		if i.otherIsMaster(e) {
			owns = append(owns, i.cfg.Name)
		}
	}
	differing := slices.IndexFunc(e.instances, func(i *instance) bool { return i.follow.differs != "" })
	switch {
	case e.idle:
		c.Text = e.otherDaemon.name + " runs VRRP on this host. Keep it running, because clusterd has no " +
			"configuration yet and cannot take over the VIPs"
		c.Case, c.Todo = event.CaseKeep, "run clusterctl push keepalived.conf, then check clusterctl status for the next step"
	case differing >= 0:
		i := e.instances[differing]
		c.Text = fmt.Sprintf("%s owns %s on this host, and its adverts differ from clusterd's in %s, so clusterd "+
			"stays out of the election", e.otherDaemon.name, i.cfg.Name, i.follow.differs)
		c.Case, c.Todo = event.CaseKeep, "keep keepalived running, and give clusterd the settings that keepalived runs"
	case len(owns) > 0:
		c.Text = fmt.Sprintf(
			"%s also runs VRRP on this host and owns %s; the two daemons do not receive each other's adverts",
			e.otherDaemon.name, event.Abridge(owns))
	case how != "": // this is a step of every takeover from keepalived
		c.Text = e.otherDaemon.name + " also runs VRRP on this host, and has not been replaced yet"
	}
	return c
}
