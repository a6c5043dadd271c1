package elector

import (
	"fmt"
	"net/netip"
	"slices"

	"quorate/node/internal/event"
	"quorate/vrrp"
)

// member is the name of the one that an address belongs to; empty: of none.
func (e *Elector) member(src netip.Addr) string {
	if at := slices.IndexFunc(e.neighbours, func(n event.Neighbour) bool { return n.Sends(src) }); at >= 0 {
		return e.neighbours[at].Name
	}
	return ""
}

// forgeable says that what an instance refuses from an address may be another host's than that
// member's: the cluster signs its adverts.
func (e *Elector) forgeable(i *instance, src netip.Addr) bool {
	return i.cfg.AuthHMAC != nil && i.cfg.AuthHMAC.Cluster && e.member(src) != ""
}

// meet takes them.
func (e *Elector) meet(list []event.Neighbour) {
	e.neighbours, e.watch.anew, e.touchedAt = slices.Clone(list), true, 0
	for _, i := range e.instances {
		i.meet(e)
	}
	if len(e.former) > 0 {
		e.forget()
		e.dialects()
	}
}

// meet tells the protocol machine who the others are, and that nobody else may take part once all
// have said from where they send.
func (i *instance) meet(e *Elector) {
	ev := vrrp.SetMembers{Addrs: slices.Clone(e.cluster().Peers), Only: len(e.neighbours) > 0}
	for _, n := range e.neighbours {
		ev.Addrs = append(append(ev.Addrs, n.Host), n.Sources...)
		ev.Only = ev.Only && len(n.Sources) > 0 && !n.Doubtful
	}
	e.disproved(i, func(c event.Condition) bool { // a stranger that was named since
		return c.Kind == event.EventVRRPConflict && slices.ContainsFunc(e.cluster().Peers,
			func(a netip.Addr) bool { return a.String() == c.Peer })
	})
	i.startAudit(e)
	i.step(e, ev)
}

// otherList notes that another member runs the instance with other addresses.
func (e *Elector) otherList(i *instance, n vrrp.Note) {
	who := n.Src.String()
	if name := e.member(n.Src); name != "" {
		who = fmt.Sprintf("%s (%s)", name, who)
	}
	e.witness(event.Condition{Kind: event.EventVRRPOtherList, Subject: i.cfg.Name, Peer: n.Src.String(),
		Text: fmt.Sprintf("%s advertises a different VIP list: %s; the two routers run different generations",
			who,
			n.Detail),
		Todo: "run clusterctl status on both directors. On the director with the older generation, start " +
			"clusterd or allow the cluster's TCP port in the firewall"},
		i.m.MasterDownInterval(), evidenceRipe)
}
