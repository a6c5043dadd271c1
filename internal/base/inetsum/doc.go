// Package inetsum computes the Internet checksum (RFC 1071).
package inetsum
