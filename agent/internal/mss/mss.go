package mss

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// size fits the smallest MTU that IPv6 allows.
const size = 1280 - 60

// Limit must be called before a socket connects or listens. It applies to both directions.
func Limit(c syscall.RawConn) error {
	return c.Control(func(fd uintptr) {
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_MAXSEG, size) // the connection works without it
	})
}
