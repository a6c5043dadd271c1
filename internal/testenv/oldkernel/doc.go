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
package oldkernel
