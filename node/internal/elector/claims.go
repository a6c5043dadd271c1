package elector

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"al.essio.dev/pkg/shellescape"

	"quorate/config"
	"quorate/node/internal/event"
	"quorate/vrrp"
)

// claimed answers somebody who says that an address we hold is his: the others are told again where
// it is.
func (e *Elector) claimed(ev event.Claimed) {
	e.sighted(ev)
	l := e.links[ev.Interface]
	if l == nil || ev.MAC == l.MAC {
		return
	}
	for _, i := range e.instances {
		// Another owner of the group announces itself from the virtual address when it takes over.
		// It answers from there only if it believes to be the owner all the while: a killed router
		// whose interface stayed.
		if i.m.State() != vrrp.Master || ev.MAC == i.virtualMAC() && ev.What != "ARP reply" {
			continue
		}
		for _, v := range i.all {
			if v.Prefix.Addr() != ev.Addr || e.parent(i.dev(v)) != ev.Interface {
				continue
			}
			who, peer := "another host", ""
			if at := slices.IndexFunc(e.routers.rows,
				func(r *routerRow) bool { return r.known && r.MAC == ev.MAC }); at >= 0 {
				// A keepalived that refuses our adverts sends none while it hears them, and keeps
				// the address.
				peer = e.routers.rows[at].src.String()
				who = peer
			}
			if name := e.directorWith(ev.MAC); name != "" && peer == "" {
				who = "director " + name
			}
			lasts := e.recordCondition(i.usurped(who, peer, ev.MAC, ev.Addr, ev.Interface),
				claimKeep, max(evidenceRipe, min(i.cfg.AdvertInt.V, claimRipe)))
			if !i.yieldOnAnnouncement(e, ev) && i.answersClaim(e, ev) {
				e.answerLater(i.dev(v), ev.Addr, !i.splitBrain.lasts() && e.stays(ev.MAC, lasts) || i.replacedMaster(e).IsValid())
				e.complainOf(i, ev, "this director announced the VIP again")
			} else if !e.isMember(ev.MAC) {
				e.complainOf(i, ev, "the VRRP election will decide the owner")
			}
			return
		}
	}
}

// complainOf writes a line in the log. Two owners for a moment are part of every election; a notice is
// due if it goes on.
func (e *Elector) complainOf(i *instance, ev event.Claimed, outcome string) {
	if more, ok := e.routers.limit.allows(e.now, subject{kind: "claim", where: ev.Interface + " " +
		ev.Addr.String(), mac: ev.MAC}); ok {
		if name := e.directorWith(ev.MAC); name != "" {
			e.report(event.Entry{Instance: i.cfg.Name, Event: event.EventVRRPClaimed, Warn: true, Detail: fmt.Sprintf(
				"director %s (%s) also claims %s on %s (%s); %s%s; clusterctl why %s shows the cause",
				name, MAC(ev.MAC), ev.Addr, ev.Interface, ev.What, outcome, more, shellescape.Quote(i.cfg.Name))})
			return
		}
		e.report(event.Entry{Instance: i.cfg.Name, Event: event.EventVRRPClaimed, Warn: true, Detail: fmt.Sprintf(
			"address conflict: %s on %s (%s) claims this director's VIP %s; %s%s; find that host by its "+
				"MAC address and remove %s there",
			MAC(ev.MAC), ev.Interface, ev.What, ev.Addr, outcome, more, ev.Addr)})
	}
}

// directorWith returns the name of the member that has a MAC address, or "".
func (e *Elector) directorWith(mac [6]byte) string {
	for _, n := range e.peers.Members {
		if slices.Contains(n.MACs, MAC(mac)) || slices.ContainsFunc(e.routers.rows,
			func(r *routerRow) bool { return r.known && r.MAC == mac && n.Sends(r.src) }) {
			return n.Name
		}
	}
	return ""
}

func (i *instance) usurped(who, peer string, mac [6]byte, a netip.Addr, iface string) event.Condition {
	find := fmt.Sprintf("remove %s from %s", a, peer)
	if peer == "" {
		find = fmt.Sprintf(
			"identify the host with ip neigh | grep %s or by its switch port, and remove %s from it",
			MAC(mac), a)
	}
	return event.Condition{Kind: event.EventVRRPClaimed, Subject: i.cfg.Name, Critical: true, Peer: peer, MAC: MAC(mac),
		Addr: a,
		Text: fmt.Sprintf("%s (%s) answers for %s on %s; clients may reach it instead of the owner", who,
			MAC(mac), a, iface),
		Todo: find + "; on a real server: sysctl -w net.ipv4.conf.all.arp_ignore=1"}
}

// elsewhere takes adverts with another virtual_router_id than ours that list an address of ours:
// whoever sends them answers for it, also when nobody asks.
func (e *Elector) elsewhere(r *routerRow) {
	if slices.ContainsFunc(e.peers.Members, func(n event.Neighbour) bool { return n.Sends(r.src) }) {
		return // it runs another generation
	}
	if own := e.index.byVRID[r.vridKey]; own != nil &&
		!slices.ContainsFunc(r.VIPs, func(a netip.Addr) bool { return !own.lists(a) || e.index.common[a] }) {
		return // the usual case, without a look at all instances
	}
	for _, i := range e.instances {
		at := slices.IndexFunc(r.VIPs, i.lists)
		if at < 0 || i.cfg.Interface.V != r.iface || i.key() == r.vridKey {
			continue
		}
		if r.Priority == vrrp.PriorityStop {
			e.clearConditions(i, func(c event.Condition) bool { return c.Kind == event.EventVRRPClaimed && c.MAC == MAC(r.MAC) })
			continue
		}
		a := r.VIPs[at]
		lasts := e.recordCondition(i.usurped(r.src.String(), r.src.String(), r.MAC, a, r.iface), evidenceKeep, claimRipe)
		if i.holds(r.iface, a) {
			e.answerLater(r.iface, a, !i.splitBrain.lasts() && e.stays(r.MAC, lasts))
			e.complainOf(i, event.Claimed{Interface: r.iface, Addr: a, MAC: r.MAC,
				What: fmt.Sprintf("adverts with virtual_router_id %d", r.vrid)},
				"this director announced the VIP again")
		}
	}
}

// answer is an announcement that follows a claim of somebody else.
type answer struct {
	iface string
	addr  netip.Addr
	due   time.Duration // never: none is due
	last  time.Duration // of the one before
	fight time.Duration // the last claim of somebody who will not step down; 0: there was none
	since time.Duration // of burst
	burst int           // answers at once in this second
}

// next is when an address that is fought for is announced again.
func (a *answer) next(now time.Duration) time.Duration {
	if a.last == never {
		return now
	}
	if now-a.since >= time.Second {
		a.since, a.burst = now, 0
	}
	if a.burst < claimBurst {
		return max(now, a.last+claimSoon)
	}
	return max(now, a.last+claimOften)
}

// An address that somebody else keeps is announced at once when he claims it, a few times a second,
// since claims come in bursts; and every claimOften, for hosts that ask who has it and believe him.
// Where he does the same both have a limit.
const (
	claimSoon  = 20 * time.Millisecond
	claimBurst = 5 // a second
	claimOften = 200 * time.Millisecond
	claimMost  = 16 // addresses at a time
)

// stays says whether a claimant is to be fought: he is no director, and takes no part in our
// elections or goes on after one.
func (e *Elector) stays(mac [6]byte, lasts bool) bool {
	return len(e.peers.Members) > 0 && !e.isMember(mac) && (lasts ||
		slices.ContainsFunc(e.routers.rows, func(r *routerRow) bool {
			return r.known && r.MAC == mac && r.intrudes && r.reject == vrrp.RejectStranger
		}))
}

// answerLater announces an address a moment after a claim, if it is still ours then: of two owners
// that have just heard each other the loser must have stepped down, or it would have the last word.
// A claim within a second of the last answer is answered too, at the end of that second. Nobody
// waits for one who stays (fight).
func (e *Elector) answerLater(iface string, addr netip.Addr, fight bool) {
	at := slices.IndexFunc(e.answers, func(a answer) bool { return a.iface == iface && a.addr == addr })
	if at < 0 {
		if len(e.answers) >= claimRows {
			return
		}
		at, e.answers = len(e.answers), append(e.answers, answer{iface: iface, addr: addr, due: never,
			last: never})
	}
	a, soonest := &e.answers[at], e.now+claimDelay
	if a.last != never {
		soonest = max(soonest, a.last+claimEvery)
	}
	if !fight {
		a.fight = 0
	} else if a.fight > 0 || e.fights() < claimMost {
		a.fight = e.now
		soonest = a.next(e.now)
	}
	a.due = min(a.due, soonest)
}

func (e *Elector) fights() (n int) {
	for _, a := range e.answers {
		if a.fight > 0 {
			n++
		}
	}
	return n
}

// answerClaims sends what is due, and forgets what was answered long enough ago.
func (e *Elector) answerClaims() {
	e.answers = slices.DeleteFunc(e.answers, func(a answer) bool {
		return a.due == never && a.last+claimEvery <= e.now
	})
	for k := range e.answers {
		a := &e.answers[k]
		if a.due > e.now {
			continue
		}
		a.due, a.last = never, e.now
		if !slices.ContainsFunc(e.instances, func(i *instance) bool { return i.holds(a.iface, a.addr) }) {
			continue
		}
		e.emit(event.SendARP{Interface: a.iface, Addr: a.addr})
		if a.fight > 0 && e.now-a.fight < claimKeep {
			a.burst++
			if a.due = e.now + claimOften; e.now-a.fight < claimOften {
				a.due = a.next(e.now)
			}
		}
	}
}

func (i *instance) holds(iface string, addr netip.Addr) bool {
	return i.m.State() == vrrp.Master && slices.ContainsFunc(i.all, func(v config.Address) bool {
		return v.Prefix.Addr() == addr && i.dev(v) == iface
	})
}
