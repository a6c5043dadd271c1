// Package pathcheck decides which services a director probes through the owner of their VIP, and what
// the results mean. It only produces conditions: no election and no health check depends on them.
//
// The driver calls [Tracker.Pick] once per [Round], sends the probes, and passes each result to
// [Tracker.Record].
package pathcheck
