package elector

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"

	"quorate/node/internal/event"
	"quorate/vrrp"
)

// conflict reports another virtual router that uses one of this director's VRIDs.
func (e *Elector) conflict(i *instance, r *routerRow) {
	switch r.reject {
	case vrrp.RejectAddrList, vrrp.RejectAuth, vrrp.RejectAuthType, vrrp.RejectVersion, vrrp.RejectInterval,
		vrrp.RejectDestination, vrrp.RejectStranger, vrrp.RejectClock:
	default:
		return // a damaged or forged packet, which is only counted and logged
	}
	if !r.known || e.now-r.rejectedAt > reportEvery {
		return
	}
	if i.m.State() == vrrp.Backup && i.m.Master() == r.src &&
		e.peers.Members.Name(r.src) != "" {
		return // the master has already switched generations and sends both formats
	}
	if r.Priority == vrrp.PriorityStop { // it is stopping
		e.accepted(i, r.src)
		return
	}
	r.recordRejected(e.now, i.m.State() == vrrp.Master || i.m.Master().IsValid())
	if e.suppresses(i, r) {
		if i.foreign.heard = e.now; i.m.State() == vrrp.Master && e.now-i.foreign.sent >= suppressPause {
			i.suppressForeign(e)
		}
	}
	keep := max(evidenceKeep, 3*r.Interval)
	if e.suppressed(i, r) { // a suppressed router sends nothing
		keep += routerAge
	}
	e.recordCondition(i.conflictCondition(e, r), keep, 0)
	more, ok := e.routers.limit.allows(e.now, subject{kind: "conflict", where: r.iface, vrid: r.vrid,
		src: r.src})
	if !ok {
		return
	}
	facts := event.Facts{Facts: vrrp.Facts{Peer: r.src}}
	forged := e.forgeable(i, r.src)
	if forged || r.reject == vrrp.RejectStranger || r.reject == vrrp.RejectClock {
		if !forged {
			more = e.freeText(r.iface) + more
		}
		c := i.conflictCondition(e, r)
		e.report(event.Entry{Instance: i.cfg.Name, Event: event.EventVRRPConflict, Reason: r.reject.String(), Warn: true,
			Facts: facts, Detail: c.Text + ". What to do: " + c.Todo + more})
		return
	}
	e.report(event.Entry{Instance: i.cfg.Name, Event: event.EventVRRPConflict, Reason: r.reject.String(), Warn: true,
		Facts: facts, Detail: fmt.Sprintf(
			"%s (%s) also uses virtual_router_id %d on %s (version %d, priority %d, VIPs %s), and its "+
				"adverts are rejected: %s. If that router should be in the same VRRP group, use the same "+
				"VIPs, version, authentication, advert_int and unicast_peer. Otherwise, change one of the VRIDs%s%s",
			r.src, MAC(r.MAC), r.vrid, r.iface, r.Version, r.Priority, words(r.VIPs), r.rejected,
			e.freeText(r.iface), more)})
}

// IfRemovedDirector begins the remedy for a foreign VRRP router. It comes before the advice to add a
// peer line, which would let a removed director take the VIP.
const IfRemovedDirector = "if the router is a removed director, stop or upgrade its clusterd; "

// conflictCondition describes a VRID conflict. It is critical if the other router also claims the
// instance's VIPs.
func (i *instance) conflictCondition(e *Elector, r *routerRow) event.Condition {
	c := event.Condition{Kind: event.EventVRRPConflict, Subject: i.cfg.Name, Peer: r.src.String(), MAC: MAC(r.MAC),
		Todo: fmt.Sprintf("run clusterctl vrid move %s to change the VRID on all directors, or reconfigure "+
			"the other router",
			shellescape.Quote(i.cfg.Name))}
	c.Text = fmt.Sprintf("%s (%s) also uses virtual_router_id %d on %s, and its adverts are rejected: %s",
		r.src, MAC(r.MAC), r.vrid, r.iface, r.rejected)
	if ours := slices.DeleteFunc(slices.Clone(r.VIPs), func(a netip.Addr) bool {
		return !i.lists(a)
	}); len(ours) > 0 {
		c.Critical = true
		c.Text = fmt.Sprintf("%s (%s) also claims %s, and its adverts are rejected: %s", r.src,
			MAC(r.MAC), words(ours), r.rejected)
		c.Todo =
			"stop VRRP on that router, or give it the same authentication, version and VIPs as this cluster"
	}
	if r.reject == vrrp.RejectClock {
		_, c.Todo = vrrp.Explain(r.reject, false)
	}
	if r.reject == vrrp.RejectStranger {
		c.Text = fmt.Sprintf("foreign VRRP router %s (%s) on %s advertises priority %d for %s; it is not a "+
			"cluster member, so its adverts are ignored",
			r.src, MAC(r.MAC), r.iface, r.Priority, words(r.VIPs))
		c.Case, c.Todo = event.CaseForeign, IfRemovedDirector+fmt.Sprintf("if it is an intended peer such as keepalived, push a "+
			"configuration with cluster { peer %s }. Otherwise, locate the router by its MAC address and "+
			"stop VRRP there",
			r.src)
	}
	if e.suppressed(i, r) {
		c.Critical = false
		c.Todo += ". This condition clears five minutes after that router's last advert"
		c.Text = fmt.Sprintf("foreign VRRP router %s (%s) on %s tried to take %s with priority %d; the "+
			"owner is forcing it into BACKUP",
			r.src, MAC(r.MAC), r.iface, words(r.VIPs), r.Priority)
	}
	if e.forgeable(i, r.src) {
		name := e.peers.Members.Name(r.src)
		c.MAC = ""
		c.Text = fmt.Sprintf("adverts from %[1]s are rejected: %[3]s. Check whether they really come "+
			"from director %[2]s", r.src, name, r.rejected)
		c.Todo = fmt.Sprintf("check that %s has the same generation and keys as the other directors. If "+
			"it does, the adverts are forged; look on the switch for another host that sends from %s",
			name, r.src)
	}
	return c
}

// suppression keeps foreign routers in BACKUP, see event.Outbid. It records when one was last heard and
// last answered.
type suppression struct{ heard, sent time.Duration }

const (
	maxSuppressed = 4                      // foreign routers at a time
	suppressPause = 100 * time.Millisecond // between two answers out of turn
)

// recordRejected records what the latest advert alone does not show.
func (r *routerRow) recordRejected(now time.Duration, owned bool) {
	if !r.judged {
		r.judged, r.intrudes = true, owned
	}
	if now-r.spoke > 2*r.Interval {
		r.since = now
	}
	r.spoke = now
}

// suppresses reports whether to suppress a foreign router. It must have appeared while a director was
// master, and have no VIPs other than this instance's.
func (e *Elector) suppresses(i *instance, r *routerRow) bool {
	return r.vridKey == i.key() && r.intrudes && r.reject == vrrp.RejectStranger && r.known &&
		r.Priority != vrrp.PriorityStop && r.Priority != vrrp.PriorityOwner && r.Dst.IsMulticast() &&
		r.MAC[0]&1 == 0 && r.MAC != i.virtualMAC() && len(r.VIPs) > 0 && !e.isMember(r.MAC) &&
		!slices.Contains(e.cluster().Peers, r.src) &&
		!slices.ContainsFunc(r.VIPs, func(a netip.Addr) bool { return !i.lists(a) })
}

// suppressed reports whether a foreign router has stopped advertising after the first answers.
func (e *Elector) suppressed(i *instance, r *routerRow) bool {
	return e.suppresses(i, r) && r.spoke-r.since <= 2*r.Interval
}

// suppressForeign sends an advert to each router that is to be suppressed.
func (i *instance) suppressForeign(e *Elector) {
	if i.foreign.heard == 0 || e.now-i.foreign.heard > routerAge {
		return
	}
	n := 0
	for _, r := range e.routers.rows {
		if n == maxSuppressed || !e.suppresses(i, r) {
			continue
		}
		a := vrrp.Advert{Version: r.Version, VRID: r.vrid, Priority: vrrp.PriorityOwner, Addrs: r.VIPs,
			Interval: i.cfg.AdvertInt.V}
		if r.Auth == vrrp.AuthPass {
			a.AuthType, a.AuthData = r.Auth, vrrp.Password(i.cfg.AuthPass.V)
		}
		payload, err := a.Append(nil, i.source, r.Dst, i.cfg.V3ChecksumAsV2.V)
		if err != nil {
			continue
		}
		i.foreign.sent = e.now
		n++
		e.emit(event.Outbid{Interface: r.iface, MAC: r.MAC,
			Packet: vrrp.Packet{Src: i.source, Dst: r.Dst, TTL: vrrp.TTL, Payload: payload}})
	}
}

// lists reports whether an address is one of the instance's VIPs.
func (i *instance) lists(a netip.Addr) bool { return contains(i.all, a) }

// isMember reports whether a MAC address belongs to another director.
func (e *Elector) isMember(mac [6]byte) bool { return e.directorWith(mac) != "" }

// FreeVRIDs returns at most n VRIDs that are not in used.
func FreeVRIDs(used map[int]bool, n int) []int {
	var free []int
	for id := 1; id <= 255 && len(free) < n; id++ {
		if !used[id] {
			free = append(free, id)
		}
	}
	return free
}

func (e *Elector) freeText(iface string) string {
	used := map[int]bool{}
	for k := range e.index.byVRID {
		if k.iface == iface {
			used[int(k.vrid)] = true
		}
	}
	for _, r := range e.routers.rows {
		if r.iface == iface && !r.left(e.now) {
			used[int(r.vrid)] = true
		}
	}
	free := FreeVRIDs(used, 3)
	if len(free) == 0 {
		return " (all VRIDs are in use on this segment)"
	}
	return " (free VRIDs: " + strings.Trim(fmt.Sprint(free), "[]") + ")"
}
