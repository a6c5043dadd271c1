// Package fencing drives the kernel fence from the vrrp worker's event loop. It sends heartbeats and
// lease renewals, and keeps the nftables tables in step with the VIPs that the machine holds.
// Package nft implements the tables.
//
// For IPv4, the fence closes in two steps. The new owner's gratuitous ARP stops this host's ARP
// replies. The new owner's ICMP echo reply to 224.0.0.1 makes it drop client packets too. keepalived
// sends no such reply.
package fencing
