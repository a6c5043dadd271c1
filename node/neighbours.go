package node

import (
	"fmt"
	"net/netip"
	"slices"

	"quorate/vrrp"
)

// Neighbour is another member of the cluster, as far as adverts tell who it is.
type Neighbour struct {
	Name    string       `json:"name"`
	Host    netip.Addr   `json:"host,omitzero"`     // its address in the cluster
	Sources []netip.Addr `json:"sources,omitempty"` // from which it has said that it sends adverts
	MACs    []string     `json:"macs,omitempty"`    // of its VRRP interfaces, as formatted by MAC
	// Generation is what it has said to run; 0: it has not.
	Generation int64 `json:"generation,omitempty"`
	// Doubtful: this director has no majority, and would not know if others have joined or left.
	Doubtful bool `json:"doubtful,omitempty"`
	// Deprecated: Mortal is always false. A host answers for its VIPs after its daemon has died.
	Mortal bool `json:"mortal,omitempty"`
}

// sends says whether adverts from an address are its own.
func (n Neighbour) sends(src netip.Addr) bool {
	return n.Host == src || slices.Contains(n.Sources, src)
}

// member is the name of the one that an address belongs to; empty: of none.
func (e *Elector) member(src netip.Addr) string {
	if at := slices.IndexFunc(e.neighbours, func(n Neighbour) bool { return n.sends(src) }); at >= 0 {
		return e.neighbours[at].Name
	}
	return ""
}

// forgeable says that what an instance refuses from an address may be another host's than that
// member's: the cluster signs its adverts.
func (e *Elector) forgeable(i *instance, src netip.Addr) bool {
	return i.cfg.AuthHMAC != nil && i.cfg.AuthHMAC.Cluster && e.member(src) != ""
}

// Neighbours are all that are known from now on.
type Neighbours struct{ List []Neighbour }

func (Neighbours) event() {}

// meet takes them.
func (e *Elector) meet(list []Neighbour) {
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
	e.disproved(i, func(c Condition) bool { // a stranger that was named since
		return c.Kind == EventVRRPConflict && slices.ContainsFunc(e.cluster().Peers,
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
	e.witness(Condition{Kind: EventVRRPOtherList, Subject: i.cfg.Name, Peer: n.Src.String(),
		Text: fmt.Sprintf("%s advertises a different VIP list: %s; the two routers run different generations",
			who,
			n.Detail),
		Todo: "run clusterctl status on both directors. On the director with the older generation, start " +
			"clusterd or allow the cluster's TCP port in the firewall"},
		i.m.MasterDownInterval(), evidenceRipe)
}
