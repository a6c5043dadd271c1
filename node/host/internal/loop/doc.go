// Package loop is the event loop that the vrrp and checker workers share. One goroutine owns the
// state machine:
//
//	sockets, netlink, scripts, probes ──> inbox ──> Step ──> Ready ──> actions, in order
//	deadline of the machine ────────────> Tick ──┘
//
// The loop loads configurations, serves deadlines, talks to the cluster worker and sends the status.
// A [Handler] performs the actions. Nothing that runs in the loop may block.
package loop
