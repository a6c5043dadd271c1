// Package input loads the configuration that a command works on, and reports its errors.
package input
