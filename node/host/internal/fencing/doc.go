// Package fencing drives the kernel fence from the vrrp worker's event loop. It sends heartbeats and
// lease renewals, and keeps the nftables tables in step with the VIPs that the machine holds.
// Package nft implements the tables.
package fencing
