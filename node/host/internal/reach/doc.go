// Package reach passes the state of track_service from the checker worker to the vrrp worker,
// through files in the run directory that outlive either worker.
package reach
