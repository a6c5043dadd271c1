package elector

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"al.essio.dev/pkg/shellescape"

	"quorate/config"
	"quorate/node/internal/event"
	"quorate/node/internal/peers"
	"quorate/vrrp"
)

// claimed handles another host's claim to a VIP that this director holds, usually by announcing it again.
func (e *Elector) claimed(ev event.Claimed) {
	e.observeARP(ev)
	l := e.links[ev.Interface]
	if l == nil || ev.MAC == l.MAC {
		return
	}
	for _, i := range e.instances {
		// A new master announces from the virtual MAC address when it takes over. A reply from there comes
		// from a killed router whose interface was left behind.
		if i.m.State() != vrrp.Master || ev.MAC == i.virtualMAC() && !ev.IsReply() {
			continue
		}
		for _, v := range i.all {
			if v.Prefix.Addr() != ev.Addr || e.parent(i.dev(v)) != ev.Interface {
				continue
			}
			if e.now < i.second.probesUntil { // see askGateway
				i.second.announceAt = 0
			}
			who, peer := "another host", ""
			if at := slices.IndexFunc(e.routers.rows,
				func(r *routerRow) bool { return r.known && r.MAC == ev.MAC }); at >= 0 {
				// A keepalived that rejects this cluster's adverts sends none while it hears them, but
				// keeps the VIP.
				peer = e.routers.rows[at].src.String()
				who = peer
			}
			if name := e.directorWith(ev.MAC); name != "" && peer == "" {
				who = "director " + name
			}
			c := i.addressConflict(who, peer, ev.MAC, ev.Addr, ev.Interface)
			if name := e.directorWith(ev.MAC); name != "" { // it may be the rightful owner
				c.Todo = "both hosts are directors, so check the network between " + name + " and the " +
					"director that reports this. Then run clusterctl status on both"
			}
			if r := i.otherVRID(e, ev); r != nil {
				c.Text += fmt.Sprintf(". It advertises the VIP with virtual_router_id %d instead of %d", r.vrid, i.key().vrid)
				c.Todo = "if both hosts are to share the VIP, give them the same virtual_router_id. Otherwise, " + c.Todo
			}
			lasts := e.recordCondition(c, claimKeep, max(evidenceRipe, min(i.cfg.AdvertInt.V, claimRipe)))
			if !i.yieldOnAnnouncement(e, ev) && i.answersClaim(e, ev) {
				e.answerLater(i.dev(v), ev.Addr, !i.splitBrain.lasts() && e.persistent(ev.MAC, lasts) || i.replacedMaster(e).IsValid())
				e.reportClaim(i, ev, "this director announced the VIP again")
			} else if !e.isMember(ev.MAC) {
				e.reportClaim(i, ev, "the VRRP election will decide the owner")
			}
			return
		}
	}
}

// otherVRID returns the router that advertises a claimed VIP under another VRID, or nil.
func (i *instance) otherVRID(e *Elector, ev event.Claimed) *routerRow {
	for _, r := range e.routers.rows {
		if r.known && r.MAC == ev.MAC && r.vrid != i.key().vrid && slices.Contains(r.VIPs, ev.Addr) &&
			e.now-r.last < HeardEvery*3/2 {
			return r
		}
	}
	return nil
}

// reportClaim logs a claim. It becomes a condition only if it lasts, because elections briefly have two
// masters.
func (e *Elector) reportClaim(i *instance, ev event.Claimed, outcome string) {
	if more, ok := e.routers.limit.allows(e.now, subject{kind: "claim", where: ev.Interface + " " +
		ev.Addr.String(), mac: ev.MAC}); ok {
		if name := e.directorWith(ev.MAC); name != "" {
			e.report(event.Entry{Instance: i.cfg.Name, Event: event.EventVRRPClaimed, Warn: true, Detail: fmt.Sprintf(
				"director %s (%s) also claims %s on %s (seen in its %s); %s%s. For the cause, run clusterctl why %s",
				name, MAC(ev.MAC), ev.Addr, ev.Interface, ev.What, outcome, more, shellescape.Quote(i.cfg.Name))})
			return
		}
		var facts event.Facts
		if r := i.otherVRID(e, ev); r != nil {
			facts.Peer, facts.Got, facts.Want = r.src, fmt.Sprint(r.vrid), fmt.Sprint(i.key().vrid)
		}
		e.report(event.Entry{Instance: i.cfg.Name, Event: event.EventVRRPClaimed, Warn: true, Facts: facts, Detail: fmt.Sprintf(
			"address conflict: host %s claims this director's VIP %s on %s (seen in its %s); %s%s. If "+
				"this persists, remove %s from that host",
			MAC(ev.MAC), ev.Addr, ev.Interface, ev.What, outcome, more, ev.Addr)})
	}
}

// directorWith returns the name of the member that has a MAC address, or "".
func (e *Elector) directorWith(mac [6]byte) string {
	for _, n := range e.peers.Members {
		if slices.Contains(n.MACs, MAC(mac)) || slices.ContainsFunc(e.routers.rows,
			func(r *routerRow) bool { return r.known && r.MAC == mac && peers.Sends(n, r.src) }) {
			return n.Name
		}
	}
	return ""
}

func (i *instance) addressConflict(who, peer string, mac [6]byte, a netip.Addr, iface string) event.Condition {
	find := fmt.Sprintf("remove %s from %s", a, peer)
	if peer == "" {
		find = fmt.Sprintf(
			`identify the host by its switch port or with "ip neigh | grep %s", then remove %s from that host`,
			shellescape.Quote(MAC(mac)), a)
	}
	return event.Condition{Kind: event.EventVRRPClaimed, Subject: i.cfg.Name, Critical: true, Peer: peer, MAC: MAC(mac),
		Addr: a,
		Text: fmt.Sprintf("%s (%s) answers for %s on %s; clients may reach that host instead of the VIP's owner", who,
			MAC(mac), a, iface),
		Todo: find + ". If that host is a real server, keep the VIP on lo and run sysctl -w " +
			"net.ipv4.conf.all.arp_ignore=1"}
}

// otherVRID handles adverts of another virtual router that list one of this director's VIPs. Their sender
// answers for the VIP.
func (e *Elector) otherVRID(r *routerRow) {
	if e.peers.Members.Name(r.src) != "" {
		return // it runs another generation
	}
	own := e.index.byVRID[r.vridKey]
	if own != nil &&
		!slices.ContainsFunc(r.VIPs, func(a netip.Addr) bool { return !own.lists(a) || e.index.common[a] }) {
		return // the usual case, which needs no search of all instances
	}
	for _, i := range e.instances {
		at := slices.IndexFunc(r.VIPs, func(a netip.Addr) bool {
			// An advert does not say which link an address is on, but this director's own instance does.
			here := config.ScopedOn(a, r.iface)
			return i.hasVIP(here) && (own == nil || !own.lists(a) || own.hasVIP(here))
		})
		if at < 0 || i.cfg.Interface.V != r.iface || i.key() == r.vridKey {
			continue
		}
		if r.Priority == vrrp.PriorityStop {
			e.clearConditions(i, func(c event.Condition) bool { return c.Kind == event.EventVRRPClaimed && c.MAC == MAC(r.MAC) })
			continue
		}
		a := r.VIPs[at]
		lasts := e.recordCondition(i.addressConflict(r.src.String(), r.src.String(), r.MAC, a, r.iface), evidenceKeep, claimRipe)
		if i.holds(r.iface, a) {
			e.answerLater(r.iface, a, !i.splitBrain.lasts() && e.persistent(r.MAC, lasts))
			e.reportClaim(i, event.Claimed{Interface: r.iface, Addr: a, MAC: r.MAC,
				What: fmt.Sprintf("adverts with virtual_router_id %d", r.vrid)},
				"this director announced the VIP again")
		}
	}
}

// answer is an announcement in response to another host's claim.
type answer struct {
	iface string
	addr  netip.Addr
	due   time.Duration // never if none is due
	last  time.Duration // the previous announcement
	fight time.Duration // the last claim of a host that will not step down; 0 if there was none
	since time.Duration // the start of burst
	burst int           // immediate answers in this second
}

// next returns when a contested VIP is announced again.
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

// A contested VIP is announced right after each claim, a few times a second, because claims come in
// bursts. It is also announced every claimOften, for hosts that resolved it to the claimant. The limits
// hold even if the claimant does the same.
const (
	claimSoon  = 20 * time.Millisecond
	claimBurst = 5 // per second
	claimOften = 200 * time.Millisecond
	claimMost  = 16 // contested VIPs at a time
)

// persistent reports whether a claimant will not step down: it is not a director, and it takes no part in
// the elections or continues after one.
func (e *Elector) persistent(mac [6]byte, lasts bool) bool {
	return len(e.peers.Members) > 0 && !e.isMember(mac) && (lasts ||
		slices.ContainsFunc(e.routers.rows, func(r *routerRow) bool {
			return r.known && r.MAC == mac && r.intrudes && r.reject == vrrp.RejectStranger
		}))
}

// answerLater announces a VIP shortly after a claim, if this director still holds it then. The delay lets
// the loser of an election step down first, so that it does not announce last. A claim within a second of
// the last answer is answered at the end of that second. With fight there is no delay.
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

// answerClaims sends the answers that are due, and forgets old ones.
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
