// Package local describes the director that the cluster worker runs on: its identity, its member
// list, its state directory and the conditions that its status reports. It depends on no other part
// of the worker, so its methods may be called with any lock held.
package local
