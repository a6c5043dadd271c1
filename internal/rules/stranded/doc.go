// Package stranded releases the clients that still wait on a VIP's former owner. The checker worker and the simulator
// both drive its [Machine].
//
// A client that waits for a reply sends nothing, so it never learns that its server has gone. The new owner sends it
// a TCP segment with wrong sequence numbers, a "tickle". The client answers with its true numbers (RFC 9293 3.10.7.4,
// RFC 5961 4.2). The new owner's kernel does not know the connection, and resets it. A tickle does not harm a
// connection that the owner has.
//
//	own.go       the owner lists its connections, and closes them once it has a successor
//	notice.go    every director publishes its role for each VIP, and a checksum for each page of its list
//	copies.go    the others fetch the pages that differ, and keep them when the director falls silent
//	orphans.go   they hand the list of a rebooted owner back to it
//	relay.go     they hand the list of a silent director to one that has restarted
//	rivals.go    the new owner decides whose clients it may release
//	inquiry.go   it asks the segment for silent directors (host.go), and for the way to their clients
//	offer.go     it hands those clients over to the release
//	release.go   it tickles them, and counts the results
//	linger.go    it goes on trying those that never answer, at a low rate
//
// With drain_connections, a planned move releases no client until the former owner has finished:
//
//	readiness.go the owner tests whether the others could pass packets on to it
//	finish.go    the former owner keeps the VIP as a silent address, and decides when that ends
//	stall.go     it ends the drain if the connections make no progress
//	firewall.go  it also does if its firewall drops their packets
//	forward.go   the new owner has its kernel pass the listed connections on
//	hold.go      it then resets the connections that no list has
//	drains.go    the status and the events
//
// The lists travel on the members' streams and stay in memory. They need neither quorum nor a store, and an external
// etcd never sees a client's address.
//
// The driver sends a [Tick] at the deadline. It answers each action that names an answer.
package stranded
