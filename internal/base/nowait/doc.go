// Package nowait has operations that return at once, mainly system calls that bypass the Go runtime.
//
// An ordinary system call wakes the runtime's monitor thread, which then polls every 20 µs until the
// process is idle again. In a mostly idle process that costs more than the call. The runtime cannot
// take the processor from a call of this package, so it must not be used for anything that blocks.
package nowait
