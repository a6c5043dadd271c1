// Package stopscan finds the scripts that depend on a daemon called keepalived. It reads scripts and never runs them.
//
// [Find] looks for commands that stop keepalived. Many tutorials move the VIP that way, and it has no effect on a daemon
// that is called clusterd. That search is a heuristic, so a finding may cause no more than a warning.
//
// [NeedKeepalived] looks for checks that cannot pass without keepalived. Its findings are errors, so it reports a check
// only if every path through it fails.
package stopscan
