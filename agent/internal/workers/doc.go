// Package workers tracks the vrrp and checker workers of this director: whether they are alive,
// which generation they run and what they report. All messages and queries to them go through a
// Set.
package workers
