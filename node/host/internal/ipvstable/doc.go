// Package ipvstable is the checker worker's queue to the kernel's IPVS table. It also sets the IPVS
// timeouts and sysctls, and restores them afterwards.
package ipvstable
