// Package gateway looks at the host's default route, and pings its gateway, for [pathcheck.Gateway].
package gateway
