// Package checkpoint keeps the files in the run directory from which a restarted worker adopts what
// its predecessor left in the kernel, and learns which routes and services have worked.
package checkpoint
