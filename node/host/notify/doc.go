// Package notify runs the track and notify scripts of a configuration, writes to its FIFOs and sends
// its mail.
//
// The notify scripts of one instance start in order, and a slow script does not hold back later
// ones. Package spawn starts the processes, and package scriptpolicy decides which may run.
//
// The built-in check of a vrrp_script runs here too, in place of its program: see check.go.
//
// To read first: scripts.go, then queue.go.
package notify
