// Package event defines the inputs ([Event]) and outputs ([Action]) of a director's two state machines, the
// elector and the balancer, and the journal entries and conditions that both report. Each file has one topic.
//
// Instants are durations since an arbitrary monotonic origin that the driver chooses.
package event
