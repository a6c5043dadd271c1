package elector

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"time"

	"quorate/config"
	"quorate/node/internal/admission"
	"quorate/node/internal/event"
	"quorate/vrrp"
)

func (e *Elector) setMembers(list []event.Neighbour) {
	if slices.ContainsFunc(slices.Concat(list, []event.Neighbour(e.peers.Members)),
		func(m event.Neighbour) bool { return len(m.Keeps)+len(m.Stances) > 0 }) {
		defer e.constrainAll()
	}
	before := e.peers.Members
	e.peers.Members = slices.Clone(list)
	e.masters.invalidate()
	e.updateSettings()
	for _, i := range e.instances {
		for _, r := range e.routers.rows {
			hasJoined := before.Name(r.src) == "" && e.peers.Members.Name(r.src) != ""
			if r.vridKey == i.key() && r.reject == vrrp.RejectStranger && hasJoined {
				e.accepted(i, r.src) // as a backup, it sends no advert that would end the report
			}
		}
		i.updateMembers(e)
	}
	if e.generations.Prune(list) {
		e.updateFormats()
	}
}

func (i *instance) updateMembers(e *Elector) {
	e.clearConditions(i, func(c event.Condition) bool { // a foreign router that now has a peer line
		return c.Kind == event.EventVRRPConflict && slices.ContainsFunc(e.cluster().Peers,
			func(a netip.Addr) bool { return a.String() == c.Peer })
	})
	i.startAudit(e)
	members := admission.Members(e.cluster(), e.peers.Members)
	members.Overlap = e.generations.Running.AsKeepalived()
	i.step(e, members)
}

// stage accepts the adverts of a generation that some members will activate before this one. nil ends that.
func (e *Elector) stage(c *config.Config) {
	e.generations.Staged = c
	for _, i := range e.instances {
		i.formats.Staged = nil
		if c != nil {
			if at := slices.IndexFunc(c.Instances, i.matches); at >= 0 {
				i.formats.Staged = admission.Addrs(c.Instances[at].VIPs)
			}
		}
		i.step(e, vrrp.SetAlternates{Lists: i.formats.Alternates()})
	}
	e.updateFormats()
}

func (e *Elector) updateFormats() {
	for _, i := range e.instances {
		i.updateDialects(e, i.cfg, i.global)
	}
	e.reindex()
	for _, name := range slices.Sorted(maps.Keys(e.links)) {
		e.listen(e.links[name])
	}
}

// updateDialects takes the configuration that the instance has, or is about to get.
func (i *instance) updateDialects(e *Elector, c *config.Instance, g *config.Global) {
	if d := e.generations.Dialects(c, g); !reflect.DeepEqual(d, i.formats.Dialects) {
		i.formats.Dialects = d
		i.step(e, d)
	}
}

// traffic is what an instance has received.
type traffic struct {
	at       time.Duration // the last packet
	from     netip.Addr
	priority uint8
	isolated bool                         // the packet has the priority of an isolated MASTER
	refused  uint64                       // adverts rejected under this configuration
	foreign  uint64                       // adverts rejected because the sender is not a member
	missed   map[vrrp.RejectReason]uint64 // see cannotReceive
}

func (e *Elector) received(ev event.Received) {
	vrid, _, ok := ev.Packet.VRID()
	if !ok {
		return
	}
	src := ev.Packet.Src
	if i := e.recipient(vridKey{ev.Interface, vrid, src.Is6()}, ev.Packet); i != nil {
		i.receive(e, ev.Packet)
	} else if c := e.generations.Running; c != nil && c.Global.LogUnknownVRIDs.V {
		if more, ok := e.routers.limit.allows(e.now, subject{kind: "unknown", where: ev.Interface, vrid: vrid}); ok {
			e.report(event.Entry{Event: event.EventVRRPUnknownVRID, Detail: fmt.Sprintf(
				"Unknown VRID(%d) received on interface(%s) from %s, ignored%s", vrid, ev.Interface, src, more)})
		}
	}
}

// recipient returns the instance that an advert is for. While VRIDs change, two instances may know the
// same one, and then the VIPs decide.
func (e *Elector) recipient(key vridKey, p vrrp.Packet) *instance {
	i, others := e.index.byVRID[key], e.index.byOtherVRID[key]
	if len(others) == 0 {
		return i
	}
	message := p.Payload
	if p.Proto == vrrp.ProtocolAH {
		message = message[min(vrrp.AHLen, len(message)):]
	}
	var a vrrp.Advert
	if a.Decode(message, p.Src, p.Dst) != nil {
		return i
	}
	for _, o := range others {
		if o.formats.Matches(o.cfg, &a) {
			return o
		}
	}
	return cmp.Or(i, others[0])
}

func (i *instance) receive(e *Elector, p vrrp.Packet) {
	awaited, inherited := i.awaitsLease(e), i.start.listening
	priority, _ := p.Priority()
	i.rx.at, i.rx.from, i.rx.priority = e.now, p.Src, priority
	i.rx.isolated = i.truePriority(e, p.Src, priority) != priority
	i.hearPredecessor(e)
	if r := e.routers.bySender[sender{i.key(), p.Src}]; r != nil {
		r.received = e.now
	}
	if i.start.listening || awaited {
		for _, m := range i.movesWith() { // there is a successor
			m.evaluate(e)
		}
	}
	if len(e.conditions) > 0 {
		// Only a sender whose adverts were dropped proves that the filter is gone: a rule may match the source.
		wasDropped := func(r *routerRow) bool { return r.missed > 0 && r.sender == sender{i.key(), p.Src} }
		e.clearConditions(i, func(c event.Condition) bool {
			return c.Kind == event.EventVRRPFiltered &&
				(c.Peer == p.Src.String() || slices.ContainsFunc(e.routers.rows, wasDropped))
		})
	}
	before := i.rx
	i.step(e, vrrp.Receive{Packet: p})
	i.noteSigned(e)
	// Anyone can send a wrong signature. A foreign router may be an owner that was removed from the
	// cluster, and backups that confirmed its adverts would keep each other from taking over.
	if i.rx.refused == before.refused || i.cfg.AuthHMAC == nil && i.rx.foreign == before.foreign {
		i.peers.Received(e.now, p)
		i.own.boost.extend(e.now, p.Src)
		i.reportUnnoticedTenure(e, p.Src)
		if inherited { // it is told at its next advert, when the cluster connections are more likely to be up
			i.second.unnoticedBy = p.Src
		}
	}
	if i.rx.refused == before.refused && i.rx.foreign == before.foreign {
		i.metMaster(e)
		i.breakTie(e, p.Src, priority)
		i.expectReturn(e, priority)
		i.hearOwner(e, p)
		i.updateDue(e)
	}
	i.reclaim(e)
	if before.refused > 0 && i.rx.refused == before.refused {
		e.accepted(i, p.Src)
	}
}

// forgeable reports whether rejected adverts from a member's address may be forged, because the
// cluster signs its adverts.
func (e *Elector) forgeable(i *instance, src netip.Addr) bool {
	return i.cfg.AuthHMAC != nil && i.cfg.AuthHMAC.Cluster && e.peers.Members.Name(src) != ""
}

// otherList records that a member runs the instance with other VIPs.
func (e *Elector) otherList(i *instance, n vrrp.Note) {
	who := n.Src.String()
	if name := e.peers.Members.Name(n.Src); name != "" {
		who = fmt.Sprintf("%s (%s)", name, who)
	}
	c := event.Condition{Kind: event.EventVRRPOtherList, Subject: i.cfg.Name, Peer: n.Src.String(),
		Text: fmt.Sprintf("%s advertises a different VIP list (%s)", who, n.Detail),
		Todo: "give both routers the same virtual_ipaddress block, and reload"}
	if e.peers.Members.Name(n.Src) != "" {
		c.Text += " because it runs another configuration generation"
		c.Todo = "run clusterctl status and find the director with the lowest GENERATION. On that director, " +
			"check that clusterd is running and that the firewall allows the cluster port"
	}
	e.recordCondition(c, i.m.MasterDownInterval(), evidenceRipe)
}
