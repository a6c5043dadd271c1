// Package journal is the event log of a simulated run. Scenarios print it, expectations search it,
// and every event is part of the run's fingerprint.
package journal
