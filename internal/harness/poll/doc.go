// Package poll waits for a condition that has no event to wait on, such as the state of a kernel or
// of another process. Tests, benchmarks and the labs use it; the daemon does not.
package poll
