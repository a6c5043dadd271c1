// Package neighbour has the kernel ask for a host on the link, by ARP or neighbour discovery.
package neighbour
