// Package speaker is the bgp worker. It announces the routes of an announce.Plan with GoBGP, and reports
// the sessions. Only cmd/clusterbgp may import it.
//
// GoBGP runs the protocol, but this package opens the TCP connections and hands them over. On its own,
// GoBGP would store every received route, even one that its policy rejects. It would also wait 2 s before
// it connects and 5 s more after a failure, and report a failed attempt only in its debug log.
//
//	worker  receives plans and keeps one peer for each neighbor
//	peer    connects, reconnects and reports
//	engine  one GoBGP server for one connection, because next hops differ between sessions
//	wire    the connection as GoBGP sees it, without the router's routes
package speaker
