// Package verdicts carries the results of the scripts that the bgp block tracks from the vrrp worker, which
// runs them, to the checker worker, which decides the routes. They are on a numbers.Board, so they outlive a
// restart of either worker.
package verdicts
