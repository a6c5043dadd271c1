// Package certwatch reports the expiry of the certificates that the cluster worker depends on: those of etcd, of the
// dashboard, and of the servers that receive notifications. Package certexpiry decides when a warning is due.
package certwatch
