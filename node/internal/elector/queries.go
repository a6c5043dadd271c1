package elector

import (
	"fmt"
	"slices"
	"time"

	"al.essio.dev/pkg/shellescape"

	"quorate/node/internal/event"
	"quorate/node/internal/peers"
	"quorate/vrrp"
)

// Testify answers the query of another director.
func (e *Elector) Testify(now time.Duration, q event.PeerQuery) event.PeerReply {
	r := event.PeerReply{ID: q.ID, Missed: e.peers.Missed(q.Owner)}
	now = max(now, e.now)
	if i := e.index.byName[q.Instance]; i != nil {
		r.Holds, r.Was = i.holding(e, now, q.Addr), i.lastTenure(e, now, q.Addr)
		if i.peers.Answer(now, q, &r); r.Hears && q.Seek && q.Addr == i.first() {
			r.Seen = i.observations(now)
		}
		if r.Owns || q.Of != "" && i.m.State() == vrrp.Master {
			r.Fitness = new(i.fitness(e))
		}
	}
	return r
}

// peerClaims handles a query in which another director says that it is, was or would be master, or asks
// whether this one is.
func (e *Elector) peerClaims(q event.Claims) {
	i := e.index.byName[q.Instance]
	if i == nil {
		return
	}
	switch peers.KindOf(q) {
	case peers.ReportYield:
		if !i.replacedOnPurpose(e, q.Yielded) {
			i.peers.Yielded(q.Owner)
		}
	case peers.RequestLease:
		if name := e.peers.Members.Name(q.Owner); name != "" {
			i.leaseRequested(e, peers.LeaseRequested{Member: name, Source: q.Owner, Priority: q.Priority})
		}
	case peers.ConfirmMaster:
		i.armAfterMissedTakeover(e)
	default:
		i.peers.Verify(e.now, q.Owner, q.Priority)
		if q.Priority >= i.m.Priority() { // a worse master is preempted
			i.peers.ConfirmSuccessor(e.now, q.Owner)
		}
	}
	e.applyFindings()
}

// advertsMissing is the condition that the owner is alive but its adverts do not arrive.
func (i *instance) advertsMissing() (c event.Condition, is bool) {
	how := i.m.Evidence()
	if how == "" {
		return c, false
	}
	multicast := ""
	if i.socket().Group.IsValid() {
		multicast = ". If the switch does not forward multicast, list the directors in unicast_peer"
	}
	return event.Condition{Kind: event.EventVRRPDeaf, Subject: i.cfg.Name, Reported: true,
		SinceAt: i.own.evidenceSince, Peer: i.m.Master().String(),
		Text: fmt.Sprintf("this director receives no adverts from the owner %v. If the owner fails, this "+
			"director may take longer to notice. The instance stays BACKUP because the owner "+
			"is alive: %s", i.m.Master(), how),
		Todo: "run clusterctl doctor --all to check the firewalls. If they allow the adverts, run tcpdump " +
			"-ni " + shellescape.Quote(i.cfg.Interface.V) + " vrrp, and check the switch for a one-way link or " +
			"IGMP snooping without a querier" + multicast}, true
}

func (e *Elector) sendFailed(ev event.Mute) {
	if i := e.index.byVRID[vridKey{ev.Interface, ev.VRID, ev.IPv6}]; i != nil && i.m.SendFailure() != ev.Why {
		i.own.blocked = ev.Blocked
		i.react(e, peers.SendFailed{Why: ev.Why})
	}
}

// preemptionFailed reports whether this master has been unable to send adverts since it preempted, and
// still hears the other master. It has taken the clients, and cannot ask for the announcement that would
// take them back. A standalone director sends one unasked, in answer to the claim.
func (i *instance) preemptionFailed(e *Elector) bool {
	return i.m.LastReason() == vrrp.ReasonPreempt && i.m.SendFailure() != "" &&
		i.own.failingSince-i.m.Since() < vrrp.CrossingTime && i.peers.HearsRouter(e.now)
}

// withholdsAnnouncements reports whether the instance leaves the last announcement to another master. After a
// failed preemption it does so only until its second block is due, because keepalived never answers.
func (i *instance) withholdsAnnouncements(e *Elector) bool {
	return i.peers.AwaitsAnnouncement(e.now) || i.preemptionFailed(e) && e.now-i.m.Since() < i.cfg.GARPMasterDelay.V
}

// yieldOnAnnouncement reports whether the instance is waiting for a worse master to announce the VIP.
// It yields if the claim is that announcement, and certainly later than its own last one.
func (i *instance) yieldOnAnnouncement(e *Elector, ev event.Claimed) bool {
	_, src := i.peers.WorseMaster()
	if i.preemptionFailed(e) {
		src = i.peers.LastSender()
	} else if !i.peers.AwaitsAnnouncement(e.now) {
		return false
	}
	otherHost := slices.ContainsFunc(e.routers.rows,
		func(r *routerRow) bool { return r.known && r.sender == sender{i.key(), src} && r.MAC != ev.MAC })
	if !ev.IsReply() && !otherHost && e.now-i.host.announced >= vrrp.CrossingTime {
		i.peers.Announced(src)
		e.applyFindings()
	}
	return true
}

// advertsFail is the condition that this director's adverts do not get through. A backup of a better
// owner sends none and cannot tell whether that has changed, so it keeps the condition as a remark.
func (i *instance) advertsFail() (c event.Condition, is bool) {
	state, why := i.m.State(), i.m.SendFailure()
	waits := int(i.m.MasterPriority()) >= i.cfg.Preempts(int(i.m.Priority()))
	if why == "" {
		return c, false
	}
	leave := "cannot be sent"
	if i.m.Undelivered() {
		leave = "are not delivered"
	}
	c = event.Condition{Kind: event.EventVRRPMute, Subject: i.cfg.Name, SinceAt: i.own.failingSince,
		Todo: LetThrough,
		Text: "this director's adverts " + leave + ": " + why}
	if state != vrrp.Master && (state != vrrp.Backup || waits) {
		c.Remark, c.Text = true, "this director's last adverts did not get through: "+why+". The "+
			"problem may still exist: this director is not sending adverts now, so it cannot tell"
	} else if state == vrrp.Backup {
		c.Text = fmt.Sprintf("this director cannot become owner because its adverts %s: %s", leave, why)
		if o := i.owner(); o.IsValid() {
			c.Text = fmt.Sprintf("this director's adverts %s: %s. As a result, %s is the owner", leave, why, o)
		}
	}
	if name, _ := i.peers.WorseMaster(); i.m.Undelivered() {
		c.Todo = fmt.Sprintf("run clusterctl doctor %s to check that director's firewall. If the firewall "+
			"allows the adverts, look for a filter or a one-way link in the network",
			shellescape.Quote(name))
	} else if i.own.blocked {
		c.Case = event.CaseFirewall
	} else {
		c.Todo = fmt.Sprintf("check the address and MTU of the interface (ip address show %s) and, with "+
			"unicast_peer, the route to each peer (ip route get PEER)", shellescape.Quote(i.cfg.Interface.V))
	}
	return c, true
}

// LetThrough is the remedy for a firewall that drops adverts. It does not suggest listing the rules,
// because clusterd's own would fill hundreds of lines.
const LetThrough = "run clusterctl doctor to find and fix the firewall rule that drops the adverts"
