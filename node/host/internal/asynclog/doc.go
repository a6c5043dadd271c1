// Package asynclog writes a log in the background, so that a stalled log never delays its caller.
package asynclog
