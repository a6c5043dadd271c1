// Package peers is the peer view: what the other directors see of each virtual router.
//
// A [View] sends queries, routes each reply by its ID to the check that asked, and turns the replies
// into findings. It never changes an election: package policy decides what a [Finding] means.
//
//   - query.go lists the kinds of queries.
//   - confirm.go asks whether a master is alive although its adverts do not arrive.
//   - search.go asks who is master, if no advert has arrived since a start or a fault.
//   - delivery.go asks whether this director's adverts arrive.
//   - reach.go asks whether a master that sends adverts can be reached.
//
// Queries are sent on demand rather than periodically, because the age of an advert is counted from
// the query. A reply that is delayed then cannot make an advert look younger than it is.
//
// ARP and ND replies do not count as proof that the master is alive, because a switch may send them
// on its behalf.
package peers
