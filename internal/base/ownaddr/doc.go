// Package ownaddr chooses the addresses by which other hosts know this one. They must not be VIPs, which move
// to other hosts. The kernel does not know that: for IPv6, it prefers the newest address on the link.
package ownaddr
