// Package control defines what clusterd's workers and their clients exchange: the queries that a
// worker answers, the replies, and the lock file that identifies a running clusterd.
//
// Both the daemon and the client library in package api import it, so it must not depend on netlink
// or on any host code.
package control
