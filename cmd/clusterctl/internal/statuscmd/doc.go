// Package statuscmd implements the commands that show the state of a cluster: status, services, events,
// audit, why, wait, dashboard and top.
package statuscmd
