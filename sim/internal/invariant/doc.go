// Package invariant checks the safety and liveness properties of a simulated run. docs/simulator.md
// lists them:
//
//	S1, S2, L1   one owner per VIP    owners.go, liveness.go
//	S3           the store            store.go
//	S4           valid adverts        adverts.go
//	S5           the IPVS table       services.go, shared.go
//	S6           sync groups          order.go
//	S7           connection sync      flows.go, conns.go
//	S8, L3       BGP routes           routes.go
//	S9           one server each      conns.go
//
// The checks cannot change the world. They see it through [kernel.View] and the interfaces in view.go,
// and their only outputs are journal entries and timers. Ownership is taken from the kernels, never
// from what a daemon believes.
package invariant
