package elector

import (
	"cmp"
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

// socket returns the kind of packets that the instance sends and receives.
func (i *instance) socket() event.Socket {
	s := event.Socket{IPv6: i.is6(), AH: i.cfg.AuthType.V == "AH"}
	if len(i.cfg.UnicastPeers) == 0 {
		s.Group = cmp.Or(admission.MulticastGroup(i.cfg, i.global), vrrp.Group(s.IPv6))
	}
	return s
}

// configuredSource returns unicast_src_ip, mcast_src_ip or the address of an ipvlan.
func (i *instance) configuredSource() (netip.Addr, bool) {
	if i.onIPVLAN() {
		return i.cfg.UseVMAC.Addr.Addr(), true
	}
	set, _ := SourceLine(i.cfg)
	return set.V, set.Set
}

// SourceLine returns the unicast_src_ip or mcast_src_ip line that applies to an instance, if any.
func SourceLine(c *config.Instance) (set config.Value[netip.Addr], keyword string) {
	set, keyword = c.McastSrcIP, "mcast_src_ip"
	if len(c.UnicastPeers) > 0 && c.UnicastSrcIP.Set {
		set, keyword = c.UnicastSrcIP, "unicast_src_ip"
	}
	set.Set = set.Set && set.V.Is6() == admission.Is6(c)
	return set, keyword
}

// onIPVLAN reports whether the source address is that of an ipvlan, and so exists only with that
// interface.
func (i *instance) onIPVLAN() bool {
	v := i.cfg.UseVMAC
	return v != nil && v.IPVLAN != "" && v.Addr.IsValid() && !i.is6()
}

func (i *instance) key() vridKey {
	return vridKey{i.cfg.Interface.V, uint8(i.cfg.VRID.V), i.is6()}
}

// cannotReceive returns why adverts with the instance's VRID reach the interface but never the socket:
// they use another destination or protocol. Both routers would be master without knowing why. With other
// VIPs such a sender is simply another virtual router, unless only AH differs.
func (i *instance) cannotReceive(ev event.Heard) (vrrp.RejectReason, string) {
	if slices.ContainsFunc(i.formats.Others(), func(d vrrp.Config) bool {
		s := socketOf(d, i.is6())
		return d.VRID == ev.VRID && s.AH == (ev.Auth == vrrp.AuthAH) && (s.Group == ev.Dst ||
			!s.Group.IsValid() && !ev.Dst.IsMulticast())
	}) {
		return 0, "" // a member that has not switched generations yet
	}
	ah := i.cfg.AuthType.V == "AH"
	if ah != (ev.Auth == vrrp.AuthAH) {
		ours := "none"
		if i.cfg.AuthType.Set {
			ours = strings.ToLower(i.cfg.AuthType.V)
		}
		return vrrp.RejectAuthType,
			fmt.Sprintf(`the sender uses auth_type %v, but this instance uses %s; AH is a different `+
				`IP protocol, so the two routers ignore each other`, ev.Auth, ours)
	}
	if !slices.ContainsFunc(ev.VIPs, i.lists) {
		return 0, ""
	}
	switch group := i.socket().Group; {
	case !group.IsValid() && ev.Dst.IsMulticast():
		return vrrp.RejectDestination, fmt.Sprintf("the advert was sent to %v, but this instance uses "+
			"unicast_peer", ev.Dst)
	case group.IsValid() && ev.Dst.IsMulticast() && ev.Dst != group:
		return vrrp.RejectDestination, fmt.Sprintf("the advert was sent to %v, but this instance uses "+
			"multicast group %v",
			ev.Dst, group)
	case group.IsValid() && !ev.Dst.IsMulticast():
		return vrrp.RejectDestination, fmt.Sprintf(
			"the advert was sent by unicast to %v, but this "+
				"instance has no unicast_peer", ev.Dst)
	}
	return 0, ""
}

func (i *instance) virtualMAC() [6]byte { return virtualMAC(i.cfg, i.is6()) }

func (i *instance) matches(c *config.Instance) bool {
	return i.cfg.Interface.V == c.Interface.V && i.cfg.VRID.V == c.VRID.V && i.cfg.Version.V == c.Version.V &&
		i.is6() == admission.Is6(c)
}

// routedBy returns the interfaces of routes with dev and of rules with iif or oif. Their failure is a
// fault unless no_track is set (keepalived 2.2.7).
func routedBy(c *config.Instance) []string {
	var out []string
	for _, r := range c.VirtualRoutes {
		if r.Dev != "" && !r.NoTrack {
			out = append(out, r.Dev)
		}
	}
	for _, r := range c.VirtualRules {
		if !r.NoTrack {
			out = append(out, r.Interfaces()...)
		}
	}
	return out
}

// trackedStatic returns, per instance, the interfaces of the static lines that have it in their
// track_group. Their failure is a fault. A deleted static address is restored and is not (keepalived
// 2.2.7, measured).
func trackedStatic(c *config.Config) map[string][]string {
	out := map[string][]string{}
	add := func(group string, devs ...string) {
		for _, g := range c.TrackGroups {
			if g.Name != group {
				continue
			}
			for _, m := range g.Members {
				out[m.V] = append(out[m.V], devs...)
			}
		}
	}
	for _, a := range c.StaticAddresses {
		if group, ok := a.Option("track_group"); ok {
			add(group, c.StaticDev(a))
		}
	}
	for _, r := range c.StaticRoutes {
		if group, ok := r.Option("track_group"); ok && r.Dev != "" {
			add(group, r.Dev)
		}
	}
	for _, r := range c.StaticRules {
		if group, ok := r.Option("track_group"); ok {
			add(group, r.Interfaces()...)
		}
	}
	return out
}
