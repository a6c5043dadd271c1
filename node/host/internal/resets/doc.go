// Package resets performs event.SuppressResets outside the vrrp worker's event loop.
package resets
