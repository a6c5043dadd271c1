// Package certtest issues certificates with chosen dates for tests.
package certtest
