// Package clients judges an owner by the TCP segments that real clients send to its VIPs. It needs no
// replies, so it works for every forwarding method and for programs on the director.
//
// The driver captures headers for a short [Window], and passes them to [Observer.Record]:
//
//	segments -> connections (flow.go) -> outcomes -> clients (observer.go) -> verdicts (verdict.go)
//
// An outcome belongs to one aspect of a service: opening a connection, getting a reply, or getting a
// full-size reply. Success in one aspect says nothing about another. Clients on the link and clients behind
// a router are judged apart.
//
// A failure counts if the same client has been served before. That rules out scanners, SYN floods and
// clients that a firewall has always refused. [Observer.Failures] lists the two exceptions.
//
// Client addresses stay in memory. They must not appear in a condition, which the journal would store.
package clients
