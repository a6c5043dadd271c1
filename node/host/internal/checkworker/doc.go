// Package checkworker is the checker worker. It drives a node.Services: it runs health checks,
// programs IPVS, syncs connections with the kernel, and answers queries about services and the host.
//
// To read first: worker.go, then actions.go.
package checkworker
