// Package host runs the state machines of package node on a Linux host. It is the entry point of the
// two privileged workers, [RunVRRP] and [RunChecker].
//
// Read in this order:
//
//  1. supervisor: the parent process, and the messages between workers.
//  2. generations and conffile: where the configuration comes from, with and without a cluster.
//  3. internal/loop: the event loop that both workers share.
//  4. internal/vrrpworker, with advert (sockets), fencing, checkpoint and rtnetlink (addresses).
//  5. internal/checkworker, with ipvstable (the kernel's table) and syncpipe (connection sync).
//
// All of these packages follow four rules:
//
//   - The event loop never waits for a disk, a script, a kernel table, a peer or a log. A missed
//     advert interval moves VIPs.
//   - No host error ends a running worker. It is reported when it appears and when it is resolved
//     (events host.error and host.recovered), and the operation is retried.
//   - Before an advert timeout the worker reads its sockets, so that a stalled process does not
//     mistake its own delay for silent peers.
//   - Kernel notifications are only hints. The state itself is always read again.
package host
