// Package procs runs an idle process on one processor. With more, the Go scheduler wakes a second
// thread to look for work at every event, which costs more than most events.
package procs
