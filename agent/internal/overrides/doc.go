// Package overrides manages the administrative overrides: drains and failovers of VIPs, and the
// mode and weight of real servers. It writes them to the store, and copies them from there to disk
// for the workers.
package overrides
