// Package pathcheck decides whether a director serves its clients, or would serve them. The checker worker
// and the simulator both drive its [Machine]. No election and no health check depends on it, but its findings
// count for the director's fitness, and package heal acts on them.
//
// The machine compares two kinds of evidence:
//
//	from outside      real clients, on the owner    watch.go, and package clients
//	the directors'    probes, on a backup           tracker.go
//	                  the route and its gateway     gateway.go, quality.go
//	                  host checks and listeners     hostchecks.go
//	                  firewall and certificates     flaws.go, certificates.go
//
// The last three yield symptoms. A symptom makes the owner watch its clients, and their fate gives it a
// standing (symptoms.go):
//
//	              clients fail, or none can be seen
//	unproven  ----------------------------------------->  harmful
//	    |
//	    v  clients are served, here or by an owner that has the same symptom
//	harmless
//
// Clients that fail without a symptom change neither the fitness nor the owner. A crowd of them is an alarm.
//
// A backup has no clients. The directors therefore tell each other some of theirs, and their symptoms (notice.go).
//
// The driver sends a [Tick] every second and at the deadline. It answers each action that names an answer.
package pathcheck
