// Package neighbour asks for a host on the link, by ARP or neighbour discovery.
package neighbour
