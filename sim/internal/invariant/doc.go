// Package invariant checks the safety and liveness properties of a simulated run. docs/reference/scenarios.md
// summarizes them:
//
//	S1, S2, L1   one owner per VIP    owners.go, liveness.go
//	S3           the store            store.go, and catchup.go for L1
//	S4           valid adverts        adverts.go
//	S5           the IPVS table       services.go, shared.go
//	S6           sync groups          order.go
//	S7           connection sync      flows.go, conns.go
//	S8, L3       BGP routes           routes.go
//	S9           one server each      conns.go
//	S10          automatic failover   sim/healer.go
//	S11, L4      waiting clients      sim/waiter.go, sim/waiter_checks.go
//	S12          returning members    returns.go
//	S13          drained connections  sim/waiter_drains.go
//
// The checks cannot change the world. They see it through [kernel.View] and the interfaces in view.go,
// and their only outputs are journal entries and timers. Ownership is taken from the kernels, never
// from what a daemon believes.
//
// # Definitions
//
// An owner is a host whose kernel would answer for the VIP. A frozen host does not count.
//
//   - S1: If two directors receive each other's adverts, a split brain between them lasts at most 3 ×
//     advert_int + skew + network delay. If clusterd is not running on the old owner, the limit does not
//     apply until that host receives the new owner's gratuitous ARP.
//   - S2: With takeover quorum, a VIP never has two owners, even in a partition. S2 does not apply while no
//     director can get a lease, or for 3 s afterwards.
//   - S3: The store has a single log, and one leader per term. Each log entry is applied once, after a
//     majority has synced it to disk. Acknowledged writes are never lost or missing from later reads. No
//     store shuts itself down, and no director returns to an older generation.
//   - S4: Only a MASTER sends adverts. Adverts have TTL 255, and their source is an interface address that
//     is not a VIP.
//   - S5: Each IPVS table matches the configuration and the health check results. Once those results are
//     stable, the table also matches the true state of the real servers. With shared_checks, a director
//     removes a real server only if most of the results it has for that server are failures.
//   - S6: All VIPs of a sync group are on one director. Each state transition is logged once with its
//     reason, and runs its notify scripts once. Log entries and scripts follow the order of the
//     transitions.
//   - S7: A closed connection never reappears on a director, unless the VIP moved before the close was
//     synced. Once connection sync has settled, directors that can reach each other have the same
//     connection table, and the owner's connections are in each of their kernels. For an active-active VIP,
//     each director has the connections of all directors. But if a connection closes on a director that is
//     cut off from the majority, the other directors may still list it as open.
//   - S8: A director announces a VIP by BGP only if it serves that VIP. For an active-active VIP, the
//     announcing director has the local route and an IPVS service. For a VRRP VIP, the director held the
//     VIP within the last 2.3 s. If a director loses its real servers, traffic moves to a working director
//     within the health checks' detection time plus 3.3 s. A dead checker worker adds 8.3 s to that limit.
//     A joining director announces an active route only after its initial connection sync has finished or
//     flows_wait has expired.
//   - S9: A connection to an active-active VIP keeps its real server, except in the cases below. Directors
//     with the same real servers and weights have the same mh hash table.
//   - S10: No automatic failover takes a VIP from an owner that has served every TCP client for 12 s.
//   - S11: release_clients ends no connection of a working owner that the releasing director can reach by ARP.
//     A running director closes its connections only after another one has had the VIP. A director that
//     could not reach the client, or could also reach the owner, ends none either, however late its tickles
//     arrive. A primary counts as an owner without the VIP, and without a running daemon, if its check passes
//     and the releasing director has had 2 s to hear that. That ends once the releasing director has had
//     the VIP for 30 s without hearing it. The same holds for a director that is finishing its connections,
//     until its deadline, at which it may close them without a successor.
//   - S12: A member with nopreempt takes no VIP from one that serves, after it has reached no host for 6 s,
//     unless the instance has notify scripts. Nor does it become a second owner after a start or a fault,
//     if it can ask and ping the first.
//   - S13: With drain_connections, no director passes on a SYN, a segment of a connection that it serves, or
//     a frame that another one has passed on. None names a kept address in ARP, or keeps it for more than 6.5
//     s after the deadline. From 5 s after the last fault, or 13 s if that could fail the test of a path,
//     every attempt to connect succeeds. A connection to the only owner then neither breaks nor stalls for 2
//     s, until 1.5 s before its deadline. Moves, pushes, upgrades, and directors that start or stay off are
//     no faults. One case is exempt: the client has used its port again, and the VIP returns to a director
//     that still has the earlier connection's socket, or that has lost the VIP in the last 3.6 s and still
//     has the rule for it.
//     So is a move to a backup within 2 s after the client has first used the port with another director.
//     Nor does S13 protect a connection whose server loses the VIP within 50 ms of its own upgrade.
//   - L1: Each VIP configured on a reachable director has exactly one owner, and the clients' ARP and ND
//     entries point to that owner. No director holds a VIP that is not in its configuration. If a majority
//     of the members can reach each other, they have a leader, have applied the same log and run the active
//     generation. From 10 s after the last fault, each of them has that leader and has applied every entry
//     that is half a second old. This is checked throughout the run. Packet loss, a delay above 50 ms, a
//     full or slow disk and a member that reaches only some of the others count as faults.
//   - L2: In one second, no host sends more than 1000 adverts per VRID or 5000 store messages. Simulated
//     time never gets stuck in an endless loop. A violation of L2 ends the run.
//   - L3: The router has a route to a VIP as long as at least one director can announce the VIP. To do so,
//     a director needs only a BGP session and the VIP's services in its kernel. It does not need healthy
//     real servers or cluster quorum. The route may be missing for 0.3 s, or for 3.3 s if a director has
//     failed, restarted or changed its IPVS table. If the last active director loses its session, these
//     limits count from when BFD or the hold timer detects the loss.
//   - L4: 10 s after the cluster has settled, each idle connection to a VIP with release_clients either leads
//     to a socket of the owner, or has ended at the client. Settled means that all directors with power work
//     and are linked without loss, that one has the VIP and no other is a primary, and that the client
//     reaches it. If a director is silent, but its host answers ARP and not for the VIP, the limit is 40 s.
//     This is checked throughout the run. L4 does not apply if the owner cannot know the connection, because
//     the lists are only in memory. Nor does it if the owner had tickled the client for 15 minutes before.
//     With drain_connections, the time does not run while the owner's kernel passes the connection on to a
//     director that has its socket and keeps the VIP. A busy connection must get an answer or end even if the
//     owner cannot know it, but may then take 10 s longer.
//
// # When a connection can change its server
//
// A connection ends if it reaches a director that has removed the connection's real server from IPVS.
// Otherwise, S9 allows a change of real server only if all three conditions hold:
//
//  1. The router moves the connection to another director.
//  2. The new director's scheduler can choose a different server. A different choice is always possible
//     with persistence, thresholds or a scheduler other than mh. With mh, it is possible if the new
//     director's pool (servers and weights) differs from the pool in which the connection was first
//     scheduled. It is also possible for 1.1 s after any change to the pool, because the servers may not
//     yet be in the same order on all directors.
//  3. The connection has not been synced to the new director. In a stable cluster, sync must finish within
//     0.3 s plus four round trips. A cluster is stable if a majority of the members are connected, and
//     their workers, links and pools have not changed for 6 s. If a connection began while its director's
//     workers were down, it is synced when the kernel reports it again, after 10 s.
//
// In a stable cluster, a pool change therefore puts only connections younger than 0.3 s at risk. Older
// connections survive a move to any director. Without cluster quorum, new connections are not synced, so
// condition 3 always holds for them.
package invariant
