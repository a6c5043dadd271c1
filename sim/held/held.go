package held

import (
	"net"

	"quorate/internal/harness/lab"
)

// Conn is a connection with one request after another: HTTP/1.1, kept alive.
type Conn = lab.Conn

// New holds a connection that was just opened.
func New(conn net.Conn) *Conn { return lab.NewConn(conn) }
