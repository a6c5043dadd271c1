// Package durable writes private files so that they survive a crash.
package durable
