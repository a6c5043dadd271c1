package probe

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"quorate/config"
)

// steady allows every read one connect_timeout, as keepalived does. Unlike keepalived, it also limits the total time.
type steady struct {
	net.Conn
	ctx   context.Context
	check *config.Check
	end   time.Time
	err   error // of the first Read that failed, as the kernel reports a reset only once
}

// totalTime is how long a server that keeps sending may take. It leaves four steps a connect_timeout each, which is
// enough for SMTP, and for TLS with a second handshake.
func totalTime(c *config.Check) time.Duration { return max(c.DelayLoop.V, 4*c.ConnectTimeout.V) }

func tooSlow(c *config.Check) error {
	return limitError(fmt.Sprintf("the response is still incomplete after %s; raise connect_timeout", totalTime(c)))
}

// dialSteady connects, and interrupts the connection when ctx ends. hangUp closes it.
func dialSteady(ctx context.Context, c *config.Check) (conn *steady, hangUp func(), err error) {
	raw, err := dial(ctx, c)
	if err != nil {
		return nil, nil, err
	}
	conn = &steady{Conn: raw, ctx: ctx, check: c, end: time.Now().Add(totalTime(c))}
	conn.renew()
	stop := context.AfterFunc(ctx, conn.interrupt)
	return conn, func() {
		stop()
		_ = raw.Close()
	}, nil
}

func (s *steady) interrupt() { _ = s.SetDeadline(time.Unix(1, 0)) }

// renew sets the deadline of the next step, and reports whether the total time cuts that step short.
func (s *steady) renew() (last bool) {
	at := time.Now().Add(s.check.ConnectTimeout.V)
	if last = at.After(s.end); last {
		at = s.end
	}
	_ = s.SetDeadline(at)
	if s.ctx.Err() != nil {
		s.interrupt()
		return false
	}
	return last
}

// Read implements io.Reader.
func (s *steady) Read(b []byte) (n int, err error) {
	if s.err != nil {
		return 0, s.err
	}
	last := s.renew()
	if n, s.err = s.Conn.Read(b); last && errors.Is(s.err, os.ErrDeadlineExceeded) && s.ctx.Err() == nil {
		s.err = tooSlow(s.check)
	}
	return n, s.err
}
