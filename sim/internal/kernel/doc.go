// Package kernel models the parts of Linux that a director cluster depends on: links, addresses,
// routes, neighbour tables, VRRP sockets, a small TCP, packet filters, the nftables fence and IPVS.
//
// A [Network] connects one [Kernel] per host. A kernel knows nothing about the programs on its host:
// they call its methods, and it calls them back through [Userspace]. Its state outlives them, as on
// Linux. [View] is the read-only part of a kernel's API.
package kernel
