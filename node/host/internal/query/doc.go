// Package query carries on-demand queries between the cluster worker and the other workers. [Client]
// sends them and [Server] replies, both in parts if a message would be too large. Server also
// answers the queries about the host that need root, and runs changed "primary" scripts once before
// a push (try.go).
package query
