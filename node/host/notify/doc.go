// Package notify runs the scripts of a configuration, writes to its pipes and sends its mail.
//
// Scripts run without a shell, as keepalived has it, with a small environment of their own. The
// notify scripts of one instance start in order, and a slow script does not hold back later ones.
//
// To read first: scripts.go, then queue.go and spawn.go.
package notify
