// Package balancer is the state machine of the checker worker: it runs health checks and keeps the IPVS table.
package balancer
