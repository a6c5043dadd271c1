// Package healer drives [heal.Machine] in the cluster worker: it asks the other members and the checker worker, and
// writes the automatic failovers to the store.
package healer
