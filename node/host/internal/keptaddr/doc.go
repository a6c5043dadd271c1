// Package keptaddr keeps a VIP on lo while a former owner finishes its connections.
//
// The address has a lifetime, so the kernel removes it even if clusterd is dead. The lifetime also tells a
// restarted worker the deadline, and distinguishes the address from the permanent one of a real server.
//
// An nftables rule keeps an IPv4 address out of ARP. The rule comes before the address and leaves after it.
package keptaddr
