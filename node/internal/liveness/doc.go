// Package liveness detects within a dead interval that the host of a master has gone silent. Its
// [Prober] is a machine of its own beside the elector, so that a busy elector does not delay the pings.
//
// After a master has missed pings, its dead interval is at least twice that pause for ten minutes. An
// outage longer than ten dead intervals does not count as a pause.
package liveness
