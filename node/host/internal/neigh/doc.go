// Package neigh tells a network segment where addresses are, with ARP and IPv6 neighbour discovery,
// and probes for duplicates.
//
// [Schedule] decides what to send when, within the configured rates, and [Sender] sends it.
package neigh
