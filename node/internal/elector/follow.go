package elector

import (
	"net/netip"
	"reflect"
	"slices"
	"time"

	"quorate/config"
	"quorate/node/internal/admission"
	"quorate/node/internal/event"
	"quorate/vrrp"
)

// An instance that has joined a keepalived follows it until that ends: it becomes MASTER only while
// keepalived is, and only if it would send the same adverts and add no VIP. Nobody else can then tell that it
// runs. keepalived's file proves nothing here, because it may have been edited since keepalived read it.

// following is what an instance that follows keepalived knows of keepalived's adverts.
type following struct {
	on       bool
	differs  string        // the setting in which they differ from this instance's
	until    time.Duration // the end of the validity of differs
	sameAt   time.Duration // when the last one that did not differ was sent
	priority uint8         // in that advert; 0 if keepalived has stopped advertising
	reaches  []netip.Addr  // the destinations of those that did not differ
	resigned bool          // its last advert had priority 0
	mayOwn   bool          // as of the last evaluate
}

const (
	notKeepalivedsState = "keepalived on this host is not the owner with the same priority and VIPs"
	advertsDifferIn     = "the adverts of keepalived on this host differ in "
)

func (i *instance) followsKeepalived(e *Elector) bool { return i.follow.on && i.runByKeepalived(e) }

// awaitsKeepalived returns why the instance may not become MASTER, or "".
func (i *instance) awaitsKeepalived(e *Elector) string {
	if !i.followsKeepalived(e) || i.follow.mayOwn || i.m.State() == vrrp.Master {
		return ""
	}
	return notKeepalivedsState
}

// keepalivedFaults stops an instance whose adverts would differ, and an address owner (priority 255) that has
// to wait, because that ignores every limit.
func (i *instance) keepalivedFaults(e *Elector) []vrrp.FaultCause {
	why := ""
	if i.followsKeepalived(e) && i.follow.differs != "" {
		why = advertsDifferIn + i.follow.differs
	} else if i.cfg.Priority.V == vrrp.PriorityOwner {
		why = i.awaitsKeepalived(e)
	}
	if why == "" {
		return nil
	}
	return []vrrp.FaultCause{{Reason: vrrp.ReasonBadConfig, Detail: why}}
}

// updateFollowing decides whether the instance may become MASTER with a priority.
func (i *instance) updateFollowing(e *Elector, priority uint8) {
	f := &i.follow
	if e.now >= f.until {
		f.differs = ""
	}
	switch {
	case !i.followsKeepalived(e), f.differs != "", !i.addsNoVIP(e):
		f.mayOwn = false
	case f.priority > 0 && i.otherIsMaster(e):
		f.mayOwn = f.priority == priority
	default:
		f.mayOwn = i.advertsMayBeHidden(e) && i.holdsTellingVIP(e)
	}
	if f.mayOwn && !f.resigned && i.m.State() == vrrp.Master && i.advertsMayBeHidden(e) {
		i.other.heard, i.other.until = true, e.now+BesideGrace(i.cfg.AdvertInt.V) // or a stop would remove the VIPs
	}
}

// withholdsAdvert reports whether a unicast peer has not been seen to get the same advert from keepalived.
func (i *instance) withholdsAdvert(e *Elector, p vrrp.Packet) bool {
	if p.Dst.IsMulticast() || !i.followsKeepalived(e) || i.follow.resigned {
		return false
	}
	return i.isMonitored(e) && !slices.Contains(i.follow.reaches, p.Dst.WithZone(""))
}

// isMonitored reports whether keepalived's adverts can be seen, which needs an Ethernet interface.
func (i *instance) isMonitored(e *Elector) bool { return e.links[i.cfg.Interface.V].MAC != [6]byte{} }

// advertsMayBeHidden reports whether keepalived can be MASTER although no advert is seen. A unicast advert
// for a dead peer does not leave the host.
func (i *instance) advertsMayBeHidden(e *Elector) bool {
	return len(i.cfg.UnicastPeers) > 0 || !i.isMonitored(e)
}

// addsNoVIP reports whether each VIP is on its interface already, unless that is down and not tracked.
func (i *instance) addsNoVIP(e *Elector) bool {
	return !slices.ContainsFunc(i.vips(), func(v config.Address) bool {
		l := e.links[i.dev(v)]
		if _, hasPeer := v.Option("peer"); hasPeer { // the prefix length is the peer's
			return !l.has(v.Prefix.Addr())
		}
		return !slices.Contains(prefixes(l.Link), v.Prefix) && (l.up() || !v.NoTrack)
	})
}

// compareAdvert records whether an advert of keepalived is one that the instance would send.
func (i *instance) compareAdvert(e *Elector, ev event.OwnHostAdvert) {
	f := &i.follow
	differs := i.differingSetting(e, ev)
	f.resigned = false
	switch {
	case differs == "":
		f.differs, f.sameAt, f.priority = "", e.now, ev.Priority
		if to := ev.Packet.Dst; to.IsValid() && !slices.Contains(f.reaches, to) {
			f.reaches = append(f.reaches, to)
		}
	case f.priority > 0 && e.now-f.sameAt < i.cfg.AdvertInt.V*3/2: // it sends both formats, or has two such instances
	default:
		f.differs, f.until, f.priority = differs, i.other.until, 0
	}
	if i.started && i.m.State() != vrrp.Master && ev.Sequence != 0 {
		i.step(e, vrrp.Startup{Sequence: ev.Sequence})
	}
}

func (i *instance) differingSetting(e *Elector, ev event.OwnHostAdvert) string {
	if ev.Packet.Payload == nil {
		return ""
	}
	c := *i.cfg
	if e.generations.MayLackAuthentication(i.cfg, i.global) && ev.Packet.Proto != vrrp.ProtocolAH {
		c.AuthType, c.AuthPass = config.Value[string]{}, config.Value[string]{}
		if admission.DifferingSetting(&c, i.global, e.source(i), ev.Packet) == "" {
			return ""
		}
	}
	if setting := admission.DifferingSetting(i.cfg, i.global, e.source(i), ev.Packet); setting != "" {
		return setting
	}
	own := i.transmitMAC()
	wrongMAC := own != ev.MAC && (own != [6]byte{} || ev.MAC == i.virtualMAC())
	if wrongMAC && ev.Packet.Dst.IsMulticast() && ev.MAC != [6]byte{} {
		return "virtual MAC address"
	}
	return ""
}

// followerOf returns the instance that has a VIP of an advert with another VRID, or nil.
func (e *Elector) followerOf(ev event.OwnHostAdvert) *instance {
	for _, i := range e.instances {
		if i.cfg.Interface.V == ev.Interface && slices.ContainsFunc(ev.VIPs, i.lists) && i.runByKeepalived(e) {
			return i
		}
	}
	return nil
}

// mustJoinAgain reports whether a new configuration would make a following instance differ from what it has
// compared.
func (i *instance) mustJoinAgain(e *Elector, c *config.Instance, g *config.Global) bool {
	return i.followsKeepalived(e) && !reflect.DeepEqual(appearanceOf(i.cfg, i.global), appearanceOf(c, g))
}

// appearance is what the other routers and the clients see of a MASTER.
type appearance struct {
	adverts  any
	priority int
	ttl      int
	source   netip.Addr
	mac      [6]byte
	fromBase bool
	accepts  bool
	vips     []string
}

func appearanceOf(c *config.Instance, g *config.Global) appearance {
	source, _ := SourceLine(c)
	a := appearance{adverts: admission.OnWire(c, g), priority: c.Priority.V, ttl: c.UnicastTTL.V, source: source.V,
		mac: virtualMAC(c, admission.Is6(c)), fromBase: c.VMACXmitBase.V, accepts: c.Accept.V}
	for _, list := range [][]config.Address{c.VIPs, c.ExcludedVIPs} {
		for _, v := range list {
			a.vips = append(a.vips, v.Prefix.String()+" "+v.Dev)
		}
		a.vips = append(a.vips, "")
	}
	return a
}

// withKeepalivedsVMACs adds to a configuration's virtual interfaces those of the previous one that keepalived
// may use.
func (e *Elector) withKeepalivedsVMACs(list []event.VMAC) []event.VMAC {
	e.host.ownVMACs = list
	if len(e.otherDaemon.routers) == 0 {
		return list
	}
	list = slices.Clone(list)
	for _, v := range e.host.vmacs {
		at := slices.IndexFunc(list, func(o event.VMAC) bool { return o.Name == v.Name })
		switch {
		case !slices.ContainsFunc(e.otherDaemon.vmacs, func(o event.VMAC) bool { return sameVMAC(o, v) }):
		case at < 0:
			list = append(list, v)
		case !sameVMAC(list[at], v):
			list[at] = v
		}
	}
	return list
}
