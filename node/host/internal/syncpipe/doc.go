// Package syncpipe is the checker worker's half of connection sync. It runs the kernel's sync
// daemons on lo, and carries connection entries between them and the cluster worker, which exchanges
// them with the other directors.
package syncpipe
