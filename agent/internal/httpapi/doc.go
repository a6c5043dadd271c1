// Package httpapi serves the API and the dashboard. It accepts connections on the control socket
// and the cluster port, hands those of other protocols to their owners, and authorises and audits
// each request before its handler runs.
package httpapi
