// Package listeners lists the TCP and UDP sockets that wait for clients. It asks sock_diag for those states only,
// because /proc/net/tcp and the netlink library also walk the hash table of all connections.
package listeners
