// Package takeovercmd implements clusterctl take-over, which ends a keepalived once the clusterd beside it has
// joined all of its instances. The daemon's side is in package elector.
package takeovercmd
