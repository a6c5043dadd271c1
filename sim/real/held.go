package real

import (
	"context"
	"time"

	"quorate/internal/harness/lab"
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
	var conn *lab.Conn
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
			handshake, cancel := context.WithTimeout(s.ctx, time.Second)
			conn, _ = l.client(heldPatience).Dial(handshake)
			if cancel(); conn == nil {
				continue
			}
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
		err := conn.Ask()
		s.watch.Lock()
		c.asked = 0
		if err == nil {
			l.answered(s.fabric.now(), n, conn.Last().Server)
		} else {
			_ = conn.Close()
			conn, c.open = nil, false
			l.lose(err)
		}
		s.watch.Unlock()
	}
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
