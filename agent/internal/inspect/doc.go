// Package inspect serves the read-only queries about hosts: services, connections, doctor reports,
// debug data and Prometheus targets. A Local handler asks this director's workers; its counterpart
// asks several directors and merges their answers.
package inspect
