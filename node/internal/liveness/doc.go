// Package liveness detects within a dead interval that the host of a master has gone silent. Its
// [Prober] is a machine of its own beside the elector, so that a busy elector does not delay the pings.
package liveness
