// Package overridecmd implements the administrative overrides: drain, undrain, failover and rs.
package overridecmd
