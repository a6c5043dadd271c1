// Package resets carries out event.SuppressResets beside the vrrp worker's event loop.
package resets
