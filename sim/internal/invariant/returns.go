package invariant

import (
	"net/netip"
	"slices"
	"time"

	"quorate/config"
	"quorate/node"
	"quorate/sim/wire"
	"quorate/vrrp"
)

// S12: a member that may not preempt takes no VIP from a serving member when it boots or leaves FAULT, even
// behind a blocked port. The facts about the network are sampled with each advert.

const (
	// evidentAfter is how long a state of the network must have lasted until a director has to know of it.
	evidentAfter = 6 * time.Second
	// slowLine is the delay from which answers may come too late.
	slowLine = 50 * time.Millisecond
)

// streak is a period in which something was true at each advert.
type streak struct{ from, to time.Duration }

func (s *streak) sample(now, interval time.Duration, holds bool) {
	switch {
	case !holds:
	case s.to > 0 && now-s.to <= interval*5/4:
		s.to = now
	default:
		*s = streak{now, now}
	}
}

// lasted reports whether the streak was long, and had not ended more than some time ago.
func (s streak) lasted(now, ago time.Duration) bool {
	return s.to-s.from >= evidentAfter && now-s.to <= ago
}

// election is what a director's adverts for one instance have met.
type election struct {
	alone, serving streak
	startedAlone   bool              // it has reached no host since it left INIT or FAULT, up to the end of alone
	confirmable    map[*Host]*streak // by the other director
}

// returning returns an instance to which S12 applies, or nil.
func (h *Host) returning(is func(*config.Instance) bool) *config.Instance {
	c := h.Config()
	if c == nil || !h.Active() || h.Store() == nil || len(c.Cluster.Peers) > 0 {
		return nil
	}
	at := slices.IndexFunc(c.Instances, is)
	if at < 0 {
		return nil
	}
	in := c.Instances[at]
	cooperates := c.Cluster.Asks(in.Name) && len(c.SyncGroups) == 0
	if !cooperates || in.Priority.V == vrrp.PriorityOwner || in.AdvertInt.V > time.Second {
		return nil
	}
	return in
}

func (h *Host) election(instance string) *election {
	if h.elections == nil {
		h.elections = map[string]*election{}
	}
	if h.elections[instance] == nil {
		h.elections[instance] = &election{confirmable: map[*Host]*streak{}}
	}
	return h.elections[instance]
}

func passes(a, b *Host, segment int, c wire.Class) bool {
	return a.Reaches(b.View, segment, c) && b.Reaches(a.View, segment, c) && !lossy(a, b, segment, c)
}

// isAlone reports whether no frame of another host reaches h.
func (j *Checker) isAlone(h *Host, segment int) bool {
	return !slices.ContainsFunc(j.hosts, func(o *Host) bool {
		reaches := func(c wire.Class) bool { return o.Reaches(h.View, segment, c) }
		return o != h && segment < o.Segments() && slices.ContainsFunc(allClasses, reaches)
	})
}

var allClasses = []wire.Class{wire.ClassARP, wire.ClassVRRP, wire.ClassICMP, wire.ClassRaft}

func (j *Checker) sampleElection(h *Host, iface string, p vrrp.Packet) {
	in := h.returning(func(i *config.Instance) bool {
		return i.Interface.V == iface && i.VRID.V == int(p.Payload[1]) && i.Family.V == 6 == p.Src.Is6()
	})
	if in == nil || p.Payload[2] == vrrp.PriorityStop {
		return
	}
	e, now := h.election(in.Name), j.world.Now()
	segment, _ := h.SegmentOf(iface)
	fast := j.world.MaxDelay() < slowLine && p.Payload[2] > 1 // priority 1 wants to leave
	alone, serving := j.isAlone(h, segment), false
	for _, o := range j.hosts {
		if o == h || segment >= o.Segments() {
			continue
		}
		known := h.Neighbour(segment, o.OwnAddrs(segment)[0].Addr()).Valid
		serving = serving || !o.Director && known && passes(h, o, segment, wire.ClassARP)
		if o.Director && e.confirmable[o] == nil {
			e.confirmable[o] = &streak{}
		}
		if o.Director {
			open := !h.DropsInput() && !o.DropsInput() && passes(h, o, 0, wire.ClassRaft)
			e.confirmable[o].sample(now, in.AdvertInt.V,
				fast && open && passes(h, o, segment, wire.ClassARP|wire.ClassICMP))
		}
	}
	e.startedAlone = e.startedAlone && (alone || e.alone.lasted(now, evidentAfter))
	e.alone.sample(now, in.AdvertInt.V, alone)
	e.serving.sample(now, in.AdvertInt.V, serving && fast)
}

// checkReturn follows each transition.
func (j *Checker) checkReturn(h *Host, en node.Entry) {
	named := func(i *config.Instance) bool { return i.Name == en.Instance }
	own := h.returning(named)
	if own != nil && (en.From == vrrp.Init.String() || en.From == vrrp.Fault.String()) {
		segment, _ := h.SegmentOf(own.Interface.V)
		h.election(own.Name).startedAlone = j.isAlone(h, segment)
	} else if own != nil && en.From == vrrp.Master.String() {
		h.election(own.Name).startedAlone = false
	}
	for _, o := range j.hosts {
		other := o.returning(named)
		if own == nil || other == nil || o == h || o.Generation() != h.Generation() {
			continue
		}
		if other.NoPreempt.V && j.lostToReturned(h, o, own, en) {
			j.violate(returned, "%s has taken %s from %s after it had reached no host",
				o.Name(), own.Name, h.Name())
		}
		if own.NoPreempt.V && j.ignoredOwner(h, o, own, en) {
			j.violate(returned, "%s has become a second owner of %s, although %s confirms the first",
				h.Name(), own.Name, o.Name())
		}
	}
}

// lostToReturned reports whether h, which has served for a while, has stepped down for a director that has
// been isolated since its start or fault.
func (j *Checker) lostToReturned(h, o *Host, in *config.Instance, en node.Entry) bool {
	ours, theirs, now := h.elections[in.Name], o.elections[in.Name], j.world.Now()
	outranked := en.Reason == vrrp.ReasonHigherPriority.String() ||
		en.Reason == vrrp.ReasonHigherAddress.String()
	if ours == nil || theirs == nil || !outranked || !o.sendsFrom(en.Facts.Peer) {
		return false
	}
	served := ours.serving.lasted(now, 2*in.AdvertInt.V) && ours.serving.from <= theirs.alone.to-evidentAfter
	isOrdered := func(s node.InstanceStatus) bool { return s.Name == in.Name && s.Order != nil && !s.Order.Drains() }
	if slices.ContainsFunc(o.Status(), isOrdered) { // an operator has moved the VIP there
		return false
	}
	return served && theirs.startedAlone && theirs.alone.lasted(now, evidentAfter)
}

// ignoredOwner reports whether h has taken over without having heard a master, although it could ask o, which
// is one.
func (j *Checker) ignoredOwner(h, o *Host, in *config.Instance, en node.Entry) bool {
	theirs := o.elections[in.Name]
	fromNobody := en.Reason == vrrp.ReasonMasterDown.String() && !en.Facts.Peer.IsValid()
	if !fromNobody || theirs == nil || theirs.confirmable[h] == nil {
		return false
	}
	return theirs.confirmable[h].lasted(j.world.Now(), in.AdvertInt.V) &&
		o.IsMaster(in.Interface.V, uint8(in.VRID.V), in.Family.V == 6)
}

func (h *Host) sendsFrom(a netip.Addr) bool { return a.IsValid() && h.Local(a) }
