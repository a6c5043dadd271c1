// Package routerlab runs FRR or BIRD 2 as a BGP router in a network namespace, for tests and the demo.
// It needs uid 0, which may be that of a user namespace.
//
// The router waits for its neighbors to connect, accepts their IPv4 and IPv6 routes, and installs equal
// ones as a multipath route. The caller sets up addresses, forwarding and the multipath hash policy.
package routerlab
