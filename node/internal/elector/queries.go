package elector

import (
	"fmt"
	"time"

	"quorate/node/internal/event"
	"quorate/node/internal/peers"
)

// Testify answers the query of another director.
func (e *Elector) Testify(now time.Duration, q event.PeerQuery) event.PeerReply {
	r := event.PeerReply{ID: q.ID, Missed: e.peers.Missed(q.Owner)}
	now = max(now, e.now)
	if i := e.index.byName[q.Instance]; i != nil {
		r.Holds, r.Was = i.holding(e, now, q.Addr), i.lastTenure(now, q.Addr)
		if i.peers.Answer(now, q, &r); r.Hears && q.Seek && q.Addr == i.first() {
			r.Seen = i.observations(now)
		}
	}
	return r
}

// peerClaims handles a query in which another director says that it is, was or would be master.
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
			i.react(e, peers.LeaseRequested{Member: name, Source: q.Owner, Priority: q.Priority})
		}
	default:
		i.peers.Verify(e.now, q.Owner, q.Priority)
	}
	e.applyFindings()
}

// advertsMissing is the condition that the owner is alive but its adverts do not arrive.
func (i *instance) advertsMissing() (c event.Condition, is bool) {
	how := i.m.Evidence()
	if how == "" {
		return c, false
	}
	return event.Condition{Kind: event.EventVRRPDeaf, Subject: i.cfg.Name, Reported: true,
		SinceAt: i.own.evidenceSince, Peer: i.m.Master().String(),
		Text: fmt.Sprintf("this director receives no adverts from the owner %v, so a failover could be delayed: %s",
			i.m.Master(), how),
		Todo: "clusterctl doctor names any firewall rule that drops the adverts; if there is none: run " +
			"tcpdump -ni " + i.cfg.Interface.V + " vrrp, and look for IGMP snooping without a querier or a " +
			"switch port that works in one direction only"}, true
}
