package admission

import (
	"cmp"
	"net/netip"
	"slices"

	"quorate/config"
	"quorate/internal/rules/advertauth"
	"quorate/vrrp"
)

// DifferingSetting names a setting by which another daemon's advert differs from those that an instance would
// send, or returns "". It ignores the priority, which trackers change in two daemons at slightly different
// times.
func DifferingSetting(c *config.Instance, g *config.Global, source netip.Addr, p vrrp.Packet) string {
	own := RouterConfig(c, g)
	a, ok := advertauth.Decode(p)
	unicast := len(own.Peers) > 0
	signs := c.AuthHMAC != nil && own.HMAC.Mode != vrrp.HMACReceiveOnly
	sameSecret, hasSecret := advertauth.Compare(c, p)
	isDestination := func(peer vrrp.Peer) bool { return peer.Addr == p.Dst }
	hasChecksumForms := a.Version == 3 && p.Src.Is4() && len(a.Addrs) > 0
	kernelChoosesTTL := p.Src.Is6() && !c.UnicastTTL.Set // in keepalived
	switch {
	case !ok, a.Version != own.Version:
		return "version"
	case a.VRID != own.VRID:
		return "virtual_router_id"
	case a.Interval != own.AdvertInt:
		return "advert_int"
	case !slices.Equal(sorted(a.Addrs), sorted(own.Addrs)):
		return "virtual_ipaddress"
	case a.Signed != signs, signs && a.HMAC.KeyID != own.HMAC.Active, signs && !sameSecret:
		return "auth_hmac"
	case a.AuthType != own.AuthType, hasSecret && !sameSecret:
		return "authentication"
	case unicast && !slices.ContainsFunc(own.Peers, isDestination), !unicast && !p.Dst.IsMulticast():
		return "unicast_peer"
	case !unicast && p.Dst != cmp.Or(own.McastDst, vrrp.Group(Is6(c))):
		return "multicast group"
	case unicast && !kernelChoosesTTL && p.TTL != cmp.Or(own.UnicastTTL, vrrp.TTL):
		return "unicast_ttl"
	case (unicast || c.McastSrcIP.Set) && p.Src != source:
		return "source address"
	case hasChecksumForms && (a.Checksum == vrrp.ChecksumMessage) != own.ChecksumMessageOnly:
		return "v3_checksum_as_v2"
	case hasChecksumForms && unicast && !own.ChecksumMessageOnly &&
		(a.Checksum == vrrp.ChecksumOldUnicast) != (own.OldUnicast == vrrp.OldUnicastSend):
		return "old_unicast_checksum"
	}
	return ""
}

func sorted(list []netip.Addr) []netip.Addr {
	return slices.Compact(slices.SortedFunc(slices.Values(list), netip.Addr.Compare))
}
