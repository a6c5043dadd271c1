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

// otherOwner is what is known of another program of this host as owner of an instance's virtual
// router.
type otherOwner struct {
	until time.Duration // it counts as owner
	heard bool          // by its adverts; else it only may be
	vips  []netip.Addr
}

// otherDaemon names the other programs on this host that run VRRP.
type otherDaemon struct {
	name  string // empty if there is none
	since time.Duration
}

// BesideGrace is how long a silent program counts as owner: about as long as a backup waits.
func BesideGrace(interval time.Duration) time.Duration { return 4 * interval }

// share takes over what the other program left behind when it is gone.
func (e *Elector) share(with string) {
	if e.otherDaemon.name == "" && with != "" {
		e.otherDaemon.since = e.now
		// it removes what it finds as it starts
		e.forgetRepairs(func(r repaired) bool { return e.now-r.last < repairsBeside })
	}
	gone := e.otherDaemon.name != "" && with == ""
	e.fenceChanged()
	e.otherDaemon.name = with
	if e.updateSettings(); !gone {
		return
	}
	for _, i := range e.instances {
		i.other = otherOwner{}
		if i.started && i.m.State() != vrrp.Master {
			i.release(e)
		}
		i.updateDue(e)
	}
	e.leave()
}

// besideOwner says whether another program of this host is owner of the virtual router, by its
// adverts.
func (i *instance) besideOwner(e *Elector) bool {
	return i.other.heard && i.lends(e)
}

// besideOwns is the same for status, which need not wait for an advert: what another program than
// this one has added is the other's.
func (i *instance) besideOwns(e *Elector) bool {
	if i.besideOwner(e) {
		return true
	}
	there := func(v config.Address) bool {
		l := e.links[i.dev(v)]
		return l != nil && slices.ContainsFunc(l.All(),
			func(p netip.Prefix) bool { return p.Addr() == v.Prefix.Addr() })
	}
	young := !i.started || e.now-i.last.at < BesideGrace(i.cfg.AdvertInt.V)
	return e.otherDaemon.name != "" && young && !i.other.heard && !i.lent() && slices.ContainsFunc(i.cfg.VIPs, there)
}

// knownOwner is who has the addresses, as far as an instance knows.
type knownOwner struct {
	addr   netip.Addr
	beside bool
}

// OwnerChanges counts how often an instance has learned of another owner, or the wire has brought
// the first advert of one. That is no transition of its own, and status shows it.
func (e *Elector) OwnerChanges() uint64 { return e.masters.changes }

// owner is the owner's address until that has said that it leaves, or is heard no more.
func (i *instance) owner() netip.Addr {
	if i.m.State() == vrrp.Backup && i.m.MasterPriority() == vrrp.PriorityStop || i.m.Deserted() {
		return netip.Addr{}
	}
	return i.m.Master()
}

// ownHostAdvert takes news of the other program. When it leaves, the others hear that the owner
// does, from the address that is ours as well: an advert must follow before they have waited for
// their skew time.
func (e *Elector) ownHostAdvert(ev event.OwnHostAdvert) {
	i := e.index.byVRID[vridKey{ev.Interface, ev.VRID, ev.IPv6}]
	if i == nil || e.otherDaemon.name == "" {
		return
	}
	if ev.Priority > 0 {
		i.other = otherOwner{until: e.now + BesideGrace(max(ev.Interval, i.cfg.AdvertInt.V)), heard: true,
			vips: slices.Clone(ev.VIPs)}
		i.updateDue(e)
		return
	}
	i.other = otherOwner{}
	i.step(e, vrrp.Reassert{})
	i.reclaim(e)
	i.updateDue(e)
}

// lends says whether what an instance releases is to stay on the host, because another program is
// its owner there, or may be.
func (i *instance) lends(e *Elector) bool {
	return e.otherDaemon.name != "" && i.other.until > e.now && !i.outranked()
}

// outranked says that a better director is owner. The other program yields to it as well.
func (i *instance) outranked() bool {
	return i.m.Master().IsValid() && i.m.MasterPriority() >= i.m.Priority()
}

// giveUp releases what another program does not need.
func (i *instance) giveUp(e *Elector) {
	if i.lends(e) {
		i.lend(e)
	} else {
		i.release(e)
	}
}

// lend leaves on the host what the other program has. It is remembered, and removed when that is
// its owner no more. Addresses that its adverts lack are only ours.
func (i *instance) lend(e *Elector) {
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
			Detail: fmt.Sprintf("VIPs left in place for %s, which owns them on this host: %s", e.otherDaemon.name,
				words(admission.Addrs(addresses(stay))))})
	}
}

// reclaim removes what was lent when the other program is no owner any more.
func (i *instance) reclaim(e *Elector) {
	if i.lent() && i.started && i.m.State() != vrrp.Master && !i.lends(e) {
		i.release(e)
	}
}

// lent says whether something of the instance may be on the host that it does not want there
// itself.
func (i *instance) lent() bool { return len(i.host.state.Left()) > 0 }

// OwnerLast is the order in which other daemons are to be stopped, for who does not know the owner.
const OwnerLast = ", on the owner's host last"

// beside tells of other programs that take part in VRRP on this host. Without a configuration this
// one serves nobody: who stopped the other then would take the addresses down.
func (e *Elector) beside() event.Condition {
	stop := "remove VRRP from its configuration"
	if strings.HasPrefix(e.otherDaemon.name, "keepalived") {
		stop = "systemctl disable --now keepalived"
	}
	c := event.Condition{Kind: event.EventVRRPOtherDaemon, SinceAt: e.otherDaemon.since,
		Text: e.otherDaemon.name + " also runs VRRP on this host; the two daemons do not receive each other's " +
			"adverts, so both may become owner",
		Todo: "stop it" + OwnerLast + ": " + stop}
	var owns []string
	for _, i := range e.instances {
		if i.besideOwner(e) {
			owns = append(owns, i.cfg.Name)
		}
	}
	switch {
	case e.idle:
		c.Text = e.otherDaemon.name + " runs VRRP on this host and must keep running until a configuration is pushed"
		c.Todo = "clusterctl push keepalived.conf; once clusterctl status shows the same owner as before, " +
			"stop the other daemon" + OwnerLast +
			": " + stop
	case len(owns) > 0:
		c.Text = fmt.Sprintf(
			"%s also runs VRRP on this host and owns %s; the two daemons do not receive each other's adverts",
			e.otherDaemon.name, event.Abridge(owns))
	}
	return c
}
