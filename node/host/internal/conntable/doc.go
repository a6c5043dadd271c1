// Package conntable reads and ends the TCP connections that this host serves itself: its sockets, and the connections
// that DNAT leads to its containers. It also reports whether the conntrack table is full.
//
// It parses the kernel's netlink replies in place. The libraries allocate several objects for each connection, and
// cannot make the kernel filter the connection tracking table.
package conntable
