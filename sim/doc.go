// Package sim runs the production machines of a director (node.Elector, node.Services, rollout.Push
// and replica.Replica) in virtual time, through failovers, split brains and VRID conflicts.
//
//	crash d1
//	----
//	ok
//
//	run 5s
//	----
//	+7.023    d2  ip addr add 10.0.0.100/32 dev eth0
//	+7.023    d2  VI_1 BACKUP→MASTER reason=master-down: no advert from 10.0.0.1 for 3.609s
//
// docs/reference/scenarios.md describes the scenarios, invariants and limits. Then read:
//
//  1. [Session], which runs a scenario in the language of package scenario.
//  2. [World], which holds the scheduler (internal/sched) and the hosts. All randomness comes from
//     its seed, so a run is a pure function of its scenario.
//  3. [Host], which is a kernel (internal/kernel) and a daemon (daemon.go) that drives a [Machine].
//     The kernel's state outlives the daemon.
//  4. store.go and push.go, which make the directors a cluster, with disks that fail (internal/store).
//  5. internal/invariant and internal/neverworse, which check a run through read-only views (view.go).
//
// Scenarios are written by hand, by package swarm for the random search, and by package rehearsal for
// an operator's own configuration.
//
// The package has no goroutines, locks, clocks or files. Captures go to writers that the caller opens.
//
// TCP connections between store members do not retransmit, so raft has to resend lost messages. The mh
// scheduler fills its lookup table as Linux does, but with a different hash function.
package sim
