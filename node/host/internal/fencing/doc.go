// Package fencing drives the kernel fence from the vrrp worker's event loop. It sends heartbeats and
// lease renewals, and keeps the nftables tables in step with the VIPs that the machine holds.
// Package nft implements the tables.
//
// For IPv4, the fence closes in two steps. The new owner's gratuitous ARP stops this host's ARP
// replies. The new owner's ICMP echo reply to 224.0.0.1 makes it drop client packets too. keepalived
// sends no such reply.
//
// Every forwarded packet passes the IP hooks. So on a director whose VIPs serve only IPVS, the fence
// stops ARP and neighbour discovery alone, and needs no IP hook for IPv4 (exposure.go).
//
// The prerouting hook tells the input hook by the packet priority that the heartbeat is missing. Client
// packets pass the fence on evidence if something resets their priority in between, as a VLAN on top of a
// bridge does with net.bridge.bridge-nf-filter-vlan-tagged=1. Leases do not depend on the priority.
//
// To recognize the fallback for kernels before 5.4, run "nft list table inet quorate-fence": the
// set lost4 has "flags timeout" instead of "dynamic". A saved ruleset with these tables does not
// load on such a kernel, because nft 1.0 adds the dynamic flag to the sets. On newer kernels,
// reloading saved fence tables blocks no VIP (tested with nft 1.0.6 and 1.1.3).
package fencing
