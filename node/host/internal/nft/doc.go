// Package nft manages the vrrp worker's nftables tables.
//
// [Fence] silences this host for its VIPs when the daemon is dead or a lease has expired; see
// [FenceTable]. [Firewall] drops the traffic of VIPs with no_accept. [SilenceARP] hides a VIP that a former
// owner keeps during a drain.
package nft
