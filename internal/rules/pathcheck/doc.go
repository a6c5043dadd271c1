// Package pathcheck decides which services a director probes through the owner of their VIP, and what
// the results mean. No election and no health check depends on probes, but package heal can act on them.
// [Gateway] follows the host's default route, and its faults count for the director's fitness.
//
// The driver calls [Tracker.Pick] once per [Round], sends the probes, and passes each result to
// [Tracker.Record].
package pathcheck
