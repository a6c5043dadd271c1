// Package report logs a worker's events in keepalived's wording, forwards them to the cluster
// worker, and tracks the host conditions that appear in the status.
package report
