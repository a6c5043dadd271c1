// Package locator finds out at which address each member runs, when the member list may be wrong about that. It needs
// no quorum. A member is recognized by its key, so a wrong address costs only a connection.
//
// # Clones
//
// A host that boots without its cluster address was either renumbered or cloned. It is a clone only if another host
// proves the same key at the member's recorded address. This director tries that address itself, and asks the other
// members to try the address in their lists. Each survey has a new nonce, by which a director recognizes itself behind
// NAT or at a second address.
//
//	state                         VIPs                   store and streams
//	member                        as configured          open
//	clone, the original answers   none                   closed
//	clone, the original is silent only as a last resort  closed
//
// A clone stays one until "clusterctl member address" is run on it, or until the recorded address leads to it. Its
// original may only be rebooting, and two hosts must never vote under one ID.
//
// # Moved members
//
// The store announces a new address, but needs a quorum for that. Until the member list has the address, a moved
// director tells the others directly. It finds those that have moved too at the addresses that the operator gives, that
// send adverts, or that other members know. A director that rejects a stranger's adverts while a member has no stream
// asks that stranger at once.
package locator
