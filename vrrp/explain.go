package vrrp

// Explain says what it means that a sender's adverts are refused for this reason, and what to do.
// otherAddrs says that its addresses are not ours, which makes it another cluster rather than a
// member that is configured differently.
func Explain(r RejectReason, otherAddrs bool) (meaning, remedy string) {
	const both = "the routers reject each other's adverts, so both are MASTER"
	switch {
	case r == RejectOwnSource:
		return "two hosts use the same IP address, or the adverts are forged",
			"find the switch port of the sender's MAC address"
	case r == RejectTTL:
		return "the adverts pass through a router, or they are forged",
			"find the host that sends these adverts; VRRP routers must be on the same network segment"
	case r == RejectSequence:
		return "the adverts are replayed, or a member's sequence counter is behind after a restart",
			"if this persists, find the switch port of the sender's MAC address"
	case r == RejectClock:
		return "either the members' clocks differ by more than time_window (this causes split brain), or " +
				"a host is replaying old adverts",
			"synchronize all members' clocks with NTP. If the clocks are correct, a host is replaying old " +
				"adverts: find the switch port of the sender's MAC address"
	case r == RejectPeer:
		return "the sender is not listed in unicast_peer, or its adverts arrive with a TTL outside the " +
				"min_ttl..max_ttl range set for that peer",
			"add or correct the sender's unicast_peer entry on all members, or stop VRRP on the sender"
	case r == RejectStranger:
		return "a foreign VRRP router claims this cluster's VIPs and is ignored",
			`if the sender is a keepalived host that should share these VIPs, add "cluster { peer ADDRESS ` +
				`}" to the configuration. Otherwise, find the switch port of the sender's MAC address`
	case r == RejectChecksum:
		return "the advert is corrupt, or its sender uses another checksum method. Version 3 has two " +
				"methods, and keepalived 2.2.7 and FRR 8.4 each accept only one of them",
			"make all members use the same checksum method. The setting is v3_checksum_as_v2 in " +
				"keepalived and quorate, and checksum-with-ipv4-pseudoheader in FRR"
	case r == RejectDestination:
		return "some members of this VRID use unicast and others use multicast, so they do not receive " +
				"each other's adverts",
			"set unicast_peer on all members or on none"
	case r == RejectAddrList || otherAddrs && (r == RejectAuth || r == RejectAuthType ||
		r == RejectInterval || r == RejectVersion):
		return "either two clusters share a VRID on this network, or the members' VIP lists differ. In " +
				"either case, " + both,
			"give each cluster its own virtual_router_id, or make virtual_ipaddress the same on all members"
	case r == RejectAuth, r == RejectAuthType:
		return "members with different authentication: " + both,
			"make the authentication or auth_hmac block the same on all members. If the sender belongs to " +
				"another cluster, use different virtual_router_id values"
	case r == RejectInterval:
		return "the members' advert_int values differ, which VRRP version 2 does not allow: " + both,
			"make advert_int the same on all members. If the sender belongs to another " +
				"cluster, change virtual_router_id"
	case r == RejectVersion:
		return "members with different VRRP versions: " + both, "make vrrp_version the same on all members"
	}
	return "malformed adverts", "find the switch port of the sender's MAC address"
}
