package admission

import (
	"net/netip"

	"quorate/config"
	"quorate/node/internal/event"
	"quorate/vrrp"
)

// RouterConfig translates a vrrp_instance block.
func RouterConfig(c *config.Instance, g *config.Global) vrrp.Config {
	v := vrrp.Config{
		Name:                 c.Name,
		Version:              uint8(c.Version.V),
		VRID:                 uint8(c.VRID.V),
		Priority:             uint8(c.Priority.V),
		AdvertInt:            c.AdvertInt.V,
		AuthPass:             c.AuthPass.V,
		HMAC:                 authHMAC(c),
		Addrs:                Addrs(c.VIPs),
		NoPreempt:            c.NoPreempt.V,
		PreemptBelow:         uint8(c.PreemptBelow.V),
		PreemptDelay:         c.PreemptDelay.V,
		DownTimerAdverts:     c.DownTimerAdverts.V,
		LowerPrioNoAdvert:    c.LowerPrioNoAdvert.V,
		HigherPrioSendAdvert: c.HigherPrioSendAdvert.V,
		GARP: vrrp.GARP{
			MasterRepeat:        c.GARPMasterRepeat.V,
			MasterDelay:         c.GARPMasterDelay.V,
			MasterRefresh:       c.GARPMasterRefresh.V,
			MasterRefreshRepeat: c.GARPMasterRefreshRepeat.V,
			LowerPrioRepeat:     c.GARPLowerPrioRepeat.V,
			LowerPrioDelay:      c.GARPLowerPrioDelay.V,
		},
	}
	v.NoAddrs = c.NoVirtualIPAddress.V && len(c.VIPs) == 0
	v.McastDst = MulticastGroup(c, g)
	v.SkipCheckAddrs = c.SkipCheckAdvAddr.V
	v.OwnerIgnoreAdverts = c.OwnerIgnoreAdverts.V
	v.TimerExpiredBackup = uint8(c.TimerExpiredBackup.V)
	v.ChecksumMessageOnly = c.V3ChecksumAsV2.V
	v.UnicastTTL = uint8(c.UnicastTTL.V)
	v.CheckUnicastSrc = c.CheckUnicastSrc.V
	for _, p := range c.UnicastPeers {
		if p.Addr.Is6() == Is6(c) {
			v.Peers = append(v.Peers, vrrp.Peer{Addr: p.Addr, MinTTL: uint8(p.MinTTL.V),
				MaxTTL: uint8(p.MaxTTL.V)})
		}
	}
	switch c.OldUnicastChecksum.V {
	case "on":
		v.OldUnicast = vrrp.OldUnicastSend
	case "never":
		v.OldUnicast = vrrp.OldUnicastNever
	}
	switch c.AuthType.V {
	case "PASS":
		v.AuthType = vrrp.AuthPass
	case "AH":
		v.AuthType = vrrp.AuthAH
	}
	return v
}

// Is6 reports whether an instance sends IPv6 adverts. Its first VIP decides.
func Is6(c *config.Instance) bool { return len(c.VIPs) > 0 && c.VIPs[0].Prefix.Addr().Is6() }

// MulticastGroup returns mcast_dst_ip or vrrp_mcast_group4/6, and the zero address if neither is set.
func MulticastGroup(c *config.Instance, g *config.Global) netip.Addr {
	switch {
	case c.McastDstIP.Set:
		return c.McastDstIP.V
	case Is6(c) && g.McastGroup6.Set:
		return g.McastGroup6.V
	case !Is6(c) && g.McastGroup4.Set:
		return g.McastGroup4.V
	}
	return netip.Addr{}
}

// Addrs returns the IP addresses in list.
func Addrs(list []config.Address) []netip.Addr {
	out := make([]netip.Addr, len(list))
	for k, a := range list {
		out[k] = a.Prefix.Addr()
	}
	return out
}

// authHMAC translates the block auth_hmac.
func authHMAC(i *config.Instance) (h vrrp.AuthHMAC) {
	c := i.AuthHMAC
	if c == nil {
		return h
	}
	if c.Cluster {
		h.Derived = i.Name
	}
	for _, k := range c.Keys {
		h.Keys = append(h.Keys, vrrp.HMACKey{ID: uint8(k.ID), Secret: k.Secret})
	}
	h.Active, h.Window = uint8(c.ActiveKey.V), c.TimeWindow.V
	switch c.Mode.V {
	case "permissive":
		h.Mode = vrrp.HMACPermissive
	case "receive-only":
		h.Mode = vrrp.HMACReceiveOnly
	}
	return h
}

// Keys translates the cluster's signing keys.
func Keys(k event.AdvertKeys) vrrp.SetKeys {
	ev := vrrp.SetKeys{Active: k.Active}
	if f := k.Former; f != nil {
		ev.Former = vrrp.HMACKey{ID: f.ID, Secret: string(f.Secret)}
	}
	for _, o := range k.Keys {
		ev.Keys = append(ev.Keys, vrrp.HMACKey{ID: o.ID, Secret: string(o.Secret)})
	}
	return ev
}
