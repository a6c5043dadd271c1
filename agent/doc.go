// Package agent is the cluster worker of clusterd: the store, the traffic between members, and the
// API.
//
// Server only wires components together. server.go builds them, run.go starts their loops,
// routes.go maps requests to their handlers, and dispatch.go routes messages from the other workers
// and members. The components are in agent/internal. These own state, each behind its own lock:
//
//	local       identity, member list, conditions
//	localstore  the open store, its failure, removal, pending migration or recovery
//	workers     what the vrrp and checker workers run and report
//	peers       streams, and what other members publish about themselves
//	follower    the active generation on disk
//	overrides   drains, failovers, real server overrides and local changes
//	membership  joins, removals, changes of address and key
//	locator     where members run when the member list is wrong; whether this host is a clone
//	traffic     the last hour of each service's traffic, in memory and copied between directors
//	auth        connections on the cluster port, callers and roles
//	httpapi     listeners, request authorisation, audit, dashboard
//
// The others (configs, storeadmin, connsync, inspect, notifier, leader, advertkeys, monitor) are
// handlers and loops on top of those.
//
// # Listeners
//
// One TLS listener on the member's address serves the store (ALPN quorate-raft/1), connection sync,
// the streams (quorate-stream/1), the locator (quorate-locate/1) and the API (http/1.1).
// RunDir/ctl.sock serves the same API to root
// and to a group that root has chosen; the kernel identifies the user. Writes that a member
// proposes
// to the leader must pass the same rules as API requests (package rules).
//
// The other workers never wait for this one. If the store cannot be opened, because the disk is
// full
// or the log is damaged, the API reports it and the attempt is repeated, while they keep running
// what is on disk.
//
// # Lock order
//
// A component does not call another one while it holds its state lock, with these exceptions. A
// lock
// on the left may be held while taking one on the right:
//
//	membership.rekeying -> localstore.mu -> the store's own locks
//	locator.surveying   -> locator.mu, localstore.mu, the overrides' locks, the locks of peers
//	follower.stepping   -> follower.mu, workers.mu, the store's own locks
//	the overrides' locks, except mu -> overrides.mu, follower.mu, workers.mu, notifier.mu, the store's
//	the store's own locks -> the locks of identity.Trust, inbound.Conns and stream.Streams
//
// The last line is membership.SetRoster, which the store calls and which must therefore not use
// localstore. The methods of local.Self take only leaf locks, and may be called anywhere. A status
// is
// not one snapshot; nodeStatus reads its parts in an order that keeps them consistent.
package agent
