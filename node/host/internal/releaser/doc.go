// Package releaser drives the machine of package stranded in the checker worker. It has a goroutine of its own, so
// that long lists of connections delay no health check. It needs nothing of the vrrp worker but a file.
package releaser
