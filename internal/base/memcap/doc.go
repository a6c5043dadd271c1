// Package memcap keeps a command within the address space limit of its process (ulimit -v).
//
// The Go runtime reserves about 1.2 GB of address space at startup, and does not know the limit. Its
// collector lets garbage grow past the limit, and a failed allocation ends the process with a stack
// dump that cannot be intercepted. So a command that runs under a limit runs in a child process. The
// child tells the collector how much room there is, and the parent turns its crash into an error.
// Without a limit, the package does nothing.
package memcap
