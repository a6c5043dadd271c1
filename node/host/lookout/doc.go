// Package lookout drives node.Lookout: it pings the owners of instances with fast takeover, and a few
// reference hosts on their segments.
package lookout
