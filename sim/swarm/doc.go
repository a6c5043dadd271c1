// Package swarm writes random scenarios for the simulator: what the search plays, seed after seed.
//
//	text := swarm.Random(seed)
//
// A scenario is drawn in the order of its phases: the cluster and its configuration (swarm.go), with
// real servers (services.go) or addresses of both families (families.go); then faults, of which some
// are the store's (store.go); then what must hold when all is healed (recovery.go). [Leases], [BGP] and
// [Differential] are searches of their own. Equal seeds give equal texts.
package swarm
