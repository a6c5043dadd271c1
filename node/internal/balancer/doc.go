// Package balancer is the state machine of the checker worker: it runs health checks and keeps the
// IPVS table.
//
// [Services] routes events to parts that each own their state. Data flows one way:
//
//	checks (checks.go)        schedules probes and reaches verdicts, alone or with peers (shared.go, peers.go)
//	overrides (overrides.go)  applies an operator's drain, maint and weight; drain.go ends drains
//	  -> pools (pools.go)     decides which real servers get clients, and reports that (notify.go)
//	  -> doubts (doubt.go)    decides whether the connections of the others stall, or are reset (expiry.go)
//	  -> sticky (sticky.go)   decides whether sticky clients leave the servers of weight 0
//	  -> Services.plan        builds the desired entries of the services that changed
//	  -> lowered (lowered.go) keeps the weights that an administrator has lowered with ipvsadm
//	  -> package reconcile    brings the kernel's table in line
//	  -> routing (routing.go) tells package announce which VIPs this director can serve
//	  -> survey (fitness.go)  tells the elector which real servers fail here
//
// All parts work on the service, server and check records of service.go, which reconfigure.go creates
// and carries over from one configuration to the next. status.go and page.go only read them.
//
// Without cluster quorum, a draining server that looks idle may still be in use on another
// director, so it is kept for flows_wait. A director that has active-active VIPs, or has rebooted
// since quorum was lost, keeps the server until the drain's time limit.
package balancer
