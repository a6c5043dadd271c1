// Package router models a BGP router with ECMP, and both ends of its sessions with the directors.
//
// No BGP or BFD packets are simulated. Every [Interval], a [Session] looks at which programs run and which
// directions of the path work. It assumes continuous keepalives, so each timer takes its longest time.
package router
