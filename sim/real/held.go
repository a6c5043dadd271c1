package real

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"

	"quorate/sim/scenario"
)

// As package sim has them.
const (
	heldOpen     = 10 // connections of a client
	heldPatience = 15 * time.Second
	heldSilent   = time.Second
)

// held is a connection that a client keeps open and asks on again and again. The watcher's lock
// guards it.
type held struct {
	open  bool
	asked time.Duration // when it had to wait for an answer; 0: it has that
}

// hold keeps one connection open until the load ends.
func (l *load) hold(c *held, first time.Duration) {
	s := l.s
	tick := time.NewTimer(first)
	defer tick.Stop()
	var conn net.Conn
	var answers *bufio.Reader
	for {
		select {
		case <-s.ctx.Done():
			if conn != nil {
				_ = conn.Close()
			}
			return
		case <-tick.C:
		}
		tick.Reset(heldOpen * l.every)
		if conn == nil {
			var err error
			if conn, err = l.host.connect(s.ctx, netip.AddrPortFrom(l.vip, l.port)); err != nil {
				conn = nil
				continue
			}
			answers = bufio.NewReader(conn)
			s.watch.Lock()
			c.open = true
			l.opened++
			s.watch.Unlock()
		}
		s.watch.Lock()
		c.asked = s.fabric.now()
		l.questions++
		n := l.questions
		l.asked(c.asked, n)
		s.watch.Unlock()
		server, err := askOn(conn, answers)
		s.watch.Lock()
		c.asked = 0
		if err == nil {
			l.answered(s.fabric.now(), n, server)
		} else {
			_ = conn.Close()
			conn, c.open = nil, false
			l.lose(err)
		}
		s.watch.Unlock()
	}
}

// askOn puts a question after which the server leaves the connection open.
func askOn(conn net.Conn, answers *bufio.Reader) (server string, err error) {
	if err := conn.SetDeadline(time.Now().Add(heldPatience)); err != nil {
		return "", err
	}
	if _, err = io.WriteString(conn, questionHeld); err == nil {
		server, err = answers.ReadString('\n')
	}
	var no syscall.Errno
	switch {
	case err == nil:
		return server[:len(server)-1], nil
	case errors.Is(err, os.ErrDeadlineExceeded):
		return "", fmt.Errorf("no answer within %v", heldPatience)
	case errors.As(err, &no):
		return "", no
	}
	return "", err
}

// ExpectConnections judges those that clients keep open.
func (s *session) ExpectConnections(c scenario.Connections) (string, error) {
	if !s.ipvs {
		s.missed++
		return "", nil
	}
	s.watch.Lock()
	defer s.watch.Unlock()
	open, lost, silent, why := 0, 0, 0, ""
	for _, l := range s.watch.loads {
		if l.held == nil || c.VIP.IsValid() && c.VIP != l.vip {
			continue
		}
		open, lost, why = open+l.opened, lost+l.lost, why+l.why()
		for _, h := range l.held {
			if h.asked > 0 && s.fabric.now()-h.asked >= max(heldSilent, s.p.Slack) {
				silent++
			}
		}
	}
	return c.Judge(open, lost, silent, why)
}
