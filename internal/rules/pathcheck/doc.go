// Package pathcheck decides whether a director serves its clients, or would serve them. The checker worker
// and the simulator both drive its [Machine]. No election and no health check depends on it, but its findings
// count for the director's fitness, and package heal acts on them.
//
// The machine has one judge and three stand-ins:
//
//	real clients, on the owner   watch.go, and package clients
//	probes, on a backup          tracker.go
//	the route and its gateway    gateway.go, quality.go
//	doctor's host checks         hostchecks.go
//
// The last two only yield symptoms. A symptom makes the owner watch its clients, and their fate gives it a
// standing (symptoms.go):
//
//	              clients fail, or none can be seen
//	unproven  ----------------------------------------->  harmful
//	    |                                                    ^
//	    | clients are served, here or by an owner            | clients begin to fail
//	    v that has the same symptom                          | at the same time
//	harmless  -----------------------------------------------+
//
// A client that the host bans by its address does not count (refusals.go).
//
// A backup has no clients. The directors therefore tell each other some of theirs, and which symptoms have
// proved harmless (notice.go).
//
// The driver sends a [Tick] every second and at the deadline. It answers each action that names an answer.
package pathcheck
