// Package node is one director without its host: configurations and events go in, machines decide,
// actions come out.
//
// The package is a facade: alias.go re-exports the names of its internal packages. Read them in this
// order.
//
//  1. internal/event: the events that a driver hands in and the actions that it carries out. Package
//     host is the driver on Linux, package sim the one in virtual time.
//  2. internal/elector: [Elector], the machine of the vrrp worker, which decides who holds a VIP.
//  3. internal/balancer: [Services], the machine of the checker worker, which runs health checks and
//     keeps the kernel's IPVS table. internal/vserver translates virtual_server blocks for it.
//
// The two machines share nothing but package event. The golden tests in this directory drive both.
//
// A driver has these obligations:
//
//   - carry out the actions of Ready in their order, before the next Step;
//   - call Step(now, Tick{}) at Deadline, or soon after, and never let now go backwards;
//   - answer Watch with a Link, and WatchTrackers with numbers, at once and again on every change;
//     answer every RunScript, RunProbe and ReadTable exactly once;
//   - never block on a script, a probe or a slow kernel while it holds the machine: an advert
//     may be due;
//   - read Status, stamp wall time on it, and show it.
//
// What a machine believes is not what the kernel does: tests judge addresses and tables.
package node
