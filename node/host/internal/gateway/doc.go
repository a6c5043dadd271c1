// Package gateway looks up the route from a VIP to its clients, and tests its gateway, for [pathcheck.Gateway].
package gateway
