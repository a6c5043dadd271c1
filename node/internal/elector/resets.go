package elector

import (
	"net/netip"
	"time"

	"quorate/node/internal/event"
	"quorate/vrrp"
)

// An owner resets each connection that its kernel does not know. While another director's connections are still on
// their way, it suppresses those resets instead. The clients retransmit, and by then the connections are here.
const (
	// quietAfterTakeover covers the connections that were opened just before the VIP moved.
	quietAfterTakeover = 2 * time.Second
	// quietAfterSplit also covers the election of the store's leader, without which the other owner cannot report.
	quietAfterSplit = 5 * time.Second
)

func (i *instance) suppressResets(e *Elector, a event.SuppressResets) {
	cfg := e.generations.Running
	if !e.sync.enabled || cfg == nil || !cfg.Cluster.Shares() || len(cfg.VirtualServers) == 0 {
		return
	}
	i.emitSuppression(e, a)
}

func (i *instance) emitSuppression(e *Elector, a event.SuppressResets) {
	a.VIPs = i.addrs()
	e.emit(a)
}

// addrs returns the VIPs without their masks.
func (i *instance) addrs() (list []netip.Addr) {
	for _, v := range i.vips() {
		list = append(list, v.Prefix.Addr())
	}
	return list
}

// spareOthersClients runs while an isolated master waits for its first packet. When its port opens, a packet from the
// VIP can draw the clients of the true owner here for a moment. A new master does not suppress resets yet: its
// clients may be arriving.
func (i *instance) spareOthersClients(e *Elector) {
	const every, lasts = time.Second, 2500 * time.Millisecond
	isNew := e.now-i.m.Since() < 2*i.cfg.AdvertInt.V
	if i.hearsNobody(e) && !isNew && e.now-i.isolated.suppressed >= every {
		i.isolated.suppressed = e.now
		i.emitSuppression(e, event.SuppressResets{For: lasts})
	}
}

// expectOldOwner prolongs the suppression after a fast takeover. The old owner may only be cut off, and bring its newest
// connections when it returns. Plain VRRP keeps those through any cut that is shorter than the master-down interval.
func (i *instance) expectOldOwner(e *Elector, t vrrp.Transition) {
	if t.To == vrrp.Master && t.Facts.Case == vrrp.CaseNoPing {
		i.suppressResets(e, event.SuppressResets{For: i.m.MasterDownInterval() + i.cfg.AdvertInt.V})
	}
}

// expectConnectionsOf runs for each sign of a second owner, before this one announces the VIPs again. Only the first
// sign of a period counts, so that a lasting conflict does not suppress resets for good.
func (i *instance) expectConnectionsOf(e *Elector, other netip.Addr) {
	if i.m.State() != vrrp.Master || e.now-i.m.Since() < i.cfg.AdvertInt.V/2 && i.tookOverOnPurpose() {
		return
	}
	first := i.second.seen == 0 || e.now-i.second.seen > 2*i.cfg.AdvertInt.V
	if i.second.seen = e.now; first && e.peers.Members.Name(other) != "" {
		i.suppressResets(e, event.SuppressResets{For: quietAfterSplit, DelaysARP: true})
	}
}
