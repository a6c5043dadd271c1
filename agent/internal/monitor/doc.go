// Package monitor watches what the cluster worker depends on, the state directory and the
// supervisor, and reports problems as conditions.
package monitor
