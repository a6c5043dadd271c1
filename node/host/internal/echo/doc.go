// Package echo sends pings that must not be fragmented.
package echo
