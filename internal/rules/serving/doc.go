// Package serving reads what the directors report about a service, and gives the one verdict on it. Healing,
// status, and the "done" of drain and failover all ask here.
package serving
