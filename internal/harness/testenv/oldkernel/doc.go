// Package oldkernel runs a program as if on an old Linux kernel, for tests.
//
// A seccomp filter refuses the system calls and socket options that the old kernel lacks, with that
// kernel's error numbers. A filter cannot read netlink messages, so it also hands every blocking
// sendmsg to a supervising process (seccomp_unotify(2)). The supervisor reads nftables transactions
// and, where the old kernel would refuse one, changes it so that the real kernel refuses it with the
// same error. The program needs no test hooks.
//
// This simulates refusals only. Everything that is accepted behaves as on the real kernel, and uname
// reports the real version.
//
// The supervisor is the test binary itself: importing this package is enough for [Kernel.Argv] to
// work. It needs CAP_SYS_ADMIN and Linux 5.5.
//
// # Kernel features that quorate uses
//
// These are the newest required features, with the version that added them:
//
//   - system calls: sched_setattr (3.14), renameat2 (3.15), memfd_create (3.17), ambient
//     capabilities (4.3), statx (4.11)
//   - socket options: IP_BIND_ADDRESS_NO_PORT (4.2), NETLINK_CAP_ACK (4.3, optional), SO_MEMINFO
//     (4.12, optional)
//   - addresses and links: IFA_FLAGS (3.14), autojoin (4.1), ipvlan (3.19) and its flags (4.15)
//   - routes and rules: encap (4.3), expires (4.5), uidrange (4.10), fastopen_no_cookie (4.15),
//     rule protocols and port ranges (4.17)
//   - nftables: set timeouts and updates from the packet path (4.1), inverted lookups (4.8) and
//     updates (4.9), flushing a set (4.10), timeouts over 23 days (4.18)
//   - IPVS: real servers of another address family (3.18), 64-bit counters (4.1), sync daemon
//     options (4.3), the mh scheduler (4.18)
//   - sysctls: conn_reuse_mode (4.1), igmp_link_local_mcast_reports (4.3), addr_gen_mode (4.11)
//   - /proc: /proc/thread-self (3.17)
//
// These have a fallback that users do not notice: PACKET_IGNORE_OUTGOING (4.20), /proc/pressure
// (4.20), CLOSE_RANGE_CLOEXEC (5.11) and RESOLVE_CACHED (5.12). docs/install.md lists the others.
// Netlink strict checking and IPV6_MULTICAST_ALL are not used.
package oldkernel
