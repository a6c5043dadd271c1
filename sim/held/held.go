package held

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"time"
)

// patience is for an answer. A request that is lost goes out again after 0.2, 0.6, 1.4, 3 and 6.2 s
// (TCP).
const patience = 10 * time.Second

// Conn is a connection with one request after another: HTTP/1.1, kept alive.
type Conn struct {
	conn net.Conn
	in   *bufio.Reader

	mu       sync.Mutex
	err      error // why it is lost
	answered time.Time
	gap      time.Duration
}

// New holds a connection that was just opened.
func New(conn net.Conn) *Conn {
	return &Conn{conn: conn, in: bufio.NewReader(conn), answered: time.Now()}
}

// Ask makes a request and returns why the connection is lost, nil if there was an answer.
func (c *Conn) Ask() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err == nil {
		began := time.Now()
		c.err = c.ask(began.Add(patience))
		c.answered = time.Now()
		c.gap = max(c.gap, c.answered.Sub(began))
	}
	return c.err
}

func (c *Conn) ask(until time.Time) error {
	if err := c.conn.SetDeadline(until); err != nil {
		return err
	}
	if _, err := io.WriteString(c.conn, "GET / HTTP/1.1\r\nHost: held\r\n\r\n"); err != nil {
		return err
	}
	answer, err := http.ReadResponse(c.in, nil)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, answer.Body)
	if err = errors.Join(err, answer.Body.Close()); err == nil && answer.Close {
		err = fmt.Errorf("the server closes after %s", answer.Status)
	}
	return err
}

// Keep makes a request every so often until ctx ends or the connection is lost.
func (c *Conn) Keep(ctx context.Context, every time.Duration) {
	tick := time.NewTicker(every)
	defer tick.Stop()
	for c.Ask() == nil {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// Err returns why the connection is lost, or nil.
func (c *Conn) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

// Gap is the longest time that an answer took.
func (c *Conn) Gap() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.gap
}

// Close ends it.
func (c *Conn) Close() error { return c.conn.Close() }
