// Package isolation finds out whether a director reaches any other host on its interfaces.
//
// A director behind a blocked switch port becomes or stays MASTER, while another one serves the clients. When
// the port opens, plain VRRP gives the VIP to the higher priority at once. So a MASTER that reaches no host
// advertises a low priority, and yields to the director that has served. It holds the VIP meanwhile, because
// it may be the only one left.
//
// The [Monitor] asks one neighbour at a time, by ARP or neighbour discovery, which firewalls let pass:
//
//	Connected   no request is open
//	Doubted     after Check; an answer leads back, and several missed ones to Silent
//	Silent      an answer leads to Returning, or to Meeting if it is a director's
//	Returning   waits for the other directors, whose ports may open later
//	Meeting     waits for their adverts, and then leads to Connected
//
// Package policy decides what a state means for an instance.
package isolation
