// Package mss keeps the TCP segments of the control plane small. A link that drops large packets fails clients, and
// that is when the directors must be able to compare their facts, store a failover and send an alert.
package mss
