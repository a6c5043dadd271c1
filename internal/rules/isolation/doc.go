// Package isolation finds out whether a director that has just started, or left FAULT, is behind a blocked switch port.
//
// Such a director becomes MASTER, while another one serves the clients. When the port opens, plain VRRP gives the VIP
// to the higher priority at once. So a MASTER that has heard nobody advertises a low priority, and yields to the
// director that has served. It holds the VIP meanwhile, because it may be the only one left.
//
// An advert, ARP or unicast on the interface ends the silence, and so does a packet for a VIP on any other. The
// [Monitor] sends ARP requests or neighbour solicitations only to provoke one:
//
//	Connected   the interface is not watched
//	Doubted     after Check; a packet leads back, and a while without one to Silent
//	Silent      a packet leads to Meeting
//	Meeting     waits for another owner's adverts, and then leads to Connected
//
// Package policy decides what a state means for an instance.
package isolation
