// Package clients follows the TCP segments that real clients send to an owner's VIPs. It needs no replies, so it
// works for every forwarding method and for programs on the director.
//
// The driver captures headers for a short [Window], and passes them to [Observer.Record]:
//
//	segments -> connections (flow.go) -> outcomes -> groups (observer.go) -> failures (verdict.go)
//
// A group is the clients of one service on one side of the router. An outcome belongs to one [Need]. A group fails
// in a need while some of its clients fail and none succeeds. Success in one need says nothing about another.
//
// Anyone can send these segments, so a [Failure] alone proves nothing about the host. Package pathcheck looks for
// a second witness.
//
// Client addresses stay in memory. They must not appear in a condition, which the journal would store.
package clients
