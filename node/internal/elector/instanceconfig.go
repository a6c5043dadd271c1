package elector

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"quorate/config"
	"quorate/node/internal/admission"
	"quorate/node/internal/event"
	"quorate/vrrp"
)

func (i *instance) is6() bool { return admission.Is6(i.cfg) }

// socket is the kind of packets it sends and hears.
func (i *instance) socket() event.Socket {
	s := event.Socket{IPv6: i.is6(), AH: i.cfg.AuthType.V == "AH"}
	if len(i.cfg.UnicastPeers) == 0 {
		if s.Group = admission.MulticastGroup(i.cfg, i.global); !s.Group.IsValid() {
			s.Group = vrrp.Group(s.IPv6)
		}
	}
	return s
}

// configuredSource is unicast_src_ip or mcast_src_ip, or the address of an ipvlan.
func (i *instance) configuredSource() (netip.Addr, bool) {
	if i.onIPVLAN() {
		return i.cfg.UseVMAC.Addr.Addr(), true
	}
	set, _ := SourceLine(i.cfg)
	return set.V, set.Set
}

// SourceLine is the line that names the address an instance sends from: unicast_src_ip or
// mcast_src_ip; not Set without one.
func SourceLine(c *config.Instance) (set config.Value[netip.Addr], keyword string) {
	set, keyword = c.McastSrcIP, "mcast_src_ip"
	if len(c.UnicastPeers) > 0 && c.UnicastSrcIP.Set {
		set, keyword = c.UnicastSrcIP, "unicast_src_ip"
	}
	set.Set = set.Set && set.V.Is6() == admission.Is6(c)
	return set, keyword
}

// onIPVLAN says whether it sends from the address of an ipvlan, which comes and goes with that
// interface.
func (i *instance) onIPVLAN() bool {
	v := i.cfg.UseVMAC
	return v != nil && v.IPVLAN != "" && v.Addr.IsValid() && !i.is6()
}

// key is what a packet for this instance has.
func (i *instance) key() vridKey {
	return vridKey{i.cfg.Interface.V, uint8(i.cfg.VRID.V), i.is6()}
}

// cannotReceive says why an instance never gets adverts that its interface hears for its
// virtual_router_id: they travel another way. Without a word from us each side would be owner and
// wonder. Another way with other addresses is another virtual router; where nothing but the
// authentication header differs it is the same one, or a stranger.
func (i *instance) cannotReceive(ev event.Heard) (vrrp.RejectReason, string) {
	if slices.ContainsFunc(i.formats.Others(), func(d vrrp.Config) bool {
		s := socketOf(d, i.is6())
		return d.VRID == ev.VRID && s.AH == (ev.Auth == vrrp.AuthAH) && (s.Group == ev.Dst ||
			!s.Group.IsValid() && !ev.Dst.IsMulticast())
	}) {
		return 0, "" // it is a member that has not switched yet
	}
	ah := i.cfg.AuthType.V == "AH"
	if ah != (ev.Auth == vrrp.AuthAH) {
		ours := "none"
		if i.cfg.AuthType.Set {
			ours = strings.ToLower(i.cfg.AuthType.V)
		}
		return vrrp.RejectAuthType,
			fmt.Sprintf("auth type %v, ours %s: AH is a different IP protocol, so neither router receives "+
				"the other's adverts", ev.Auth, ours)
	}
	if !slices.ContainsFunc(ev.VIPs, func(a netip.Addr) bool {
		return slices.ContainsFunc(i.all, func(v config.Address) bool { return v.Prefix.Addr() == a })
	}) {
		return 0, ""
	}
	switch group := i.socket().Group; {
	case !group.IsValid() && ev.Dst.IsMulticast():
		return vrrp.RejectDestination, fmt.Sprintf("sent to %v, but this instance uses unicast_peer", ev.Dst)
	case group.IsValid() && ev.Dst.IsMulticast() && ev.Dst != group:
		return vrrp.RejectDestination, fmt.Sprintf("sent to %v, but this instance uses multicast group %v",
			ev.Dst, group)
	case group.IsValid() && !ev.Dst.IsMulticast():
		return vrrp.RejectDestination, fmt.Sprintf(
			"sent by unicast to %v, but this instance has no unicast_peer", ev.Dst)
	}
	return 0, ""
}

func (i *instance) virtualMAC() [6]byte { return virtualMAC(i.cfg, i.is6()) }

func (i *instance) matches(c *config.Instance) bool {
	return i.cfg.Interface.V == c.Interface.V && i.cfg.VRID.V == c.VRID.V && i.cfg.Version.V == c.Version.V &&
		i.is6() == admission.Is6(c)
}
