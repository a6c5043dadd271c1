// Package stopscan finds the commands with which a check script stops keepalived. Many tutorials move the VIP
// that way, and it has no effect on a daemon that is called clusterd.
//
// It reads scripts and never runs them. The search is a heuristic, so a finding may cause no more than a warning.
package stopscan
