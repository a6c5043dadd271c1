package lab

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	// defaultTimeout covers TCP's retransmissions after 0.2, 0.6, 1.4, 3 and 6.2 s.
	defaultTimeout = 10 * time.Second
	// resendAfter is when a long-lived UDP flow repeats an unanswered request.
	resendAfter = 200 * time.Millisecond
	// maxHistory is how many of its latest exchanges a connection keeps.
	maxHistory   = 10_000
	maxName      = 256
	parallelAsks = 100
)

// ErrServerChanged breaks a UDP flow that another server has answered. On TCP, that server sends a reset.
var ErrServerChanged = errors.New("the flow moved to another server")

// Exchange is one request and its outcome.
type Exchange struct {
	Sent, Done time.Time
	Server     string // that answered
	Err        error
}

// Conn is a long-lived TCP connection or UDP flow. It sends nothing between requests, and stays broken
// after its first failure.
type Conn struct {
	conn    net.Conn
	in      *bufio.Reader
	timeout time.Duration

	mu       sync.Mutex
	sequence int
	last     Exchange
	gap      time.Duration
	history  []Exchange
}

// NewConn takes over a connection that was just opened.
func NewConn(conn net.Conn) *Conn {
	return &Conn{conn: conn, in: bufio.NewReader(conn), timeout: defaultTimeout}
}

// Ask makes a request. It returns why the connection is broken, or nil.
func (c *Conn) Ask() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.last.Err == nil {
		e := Exchange{Sent: time.Now()}
		e.Server, e.Err = c.request(e.Sent.Add(c.timeout), false)
		e.Done = time.Now()
		c.last, c.gap = e, max(c.gap, e.Done.Sub(e.Sent))
		c.history = append(c.history[max(0, len(c.history)+1-maxHistory):], e)
	}
	return c.last.Err
}

// request returns the server's name. With single, it is the only request on the connection.
func (c *Conn) request(deadline time.Time, single bool) (string, error) {
	if _, udp := c.conn.(*net.UDPConn); !udp {
		return c.get(deadline, single)
	}
	c.sequence++
	for !single && time.Until(deadline) > resendAfter {
		if server, err := c.datagram(time.Now().Add(resendAfter)); !errors.Is(err, os.ErrDeadlineExceeded) {
			return server, err
		}
	}
	return c.datagram(deadline)
}

func (c *Conn) send(deadline time.Time, text string) error {
	err := c.conn.SetDeadline(deadline)
	if err == nil {
		_, err = io.WriteString(c.conn, text)
	}
	return err
}

func (c *Conn) get(deadline time.Time, single bool) (string, error) {
	header := "GET / HTTP/1.1\r\nHost: held\r\n"
	if single {
		header += "Connection: close\r\n"
	}
	if err := c.send(deadline, header+"\r\n"); err != nil {
		return "", err
	}
	response, err := http.ReadResponse(c.in, nil)
	if err != nil {
		return "", err
	}
	start, err := io.ReadAll(io.LimitReader(response.Body, maxName))
	if err := errors.Join(err, response.Body.Close()); err != nil { // Close reads the rest
		return "", err
	}
	server, _, _ := strings.Cut(string(start), "\n")
	switch {
	case single && (response.StatusCode != http.StatusOK || server == ""):
		return "", fmt.Errorf("unexpected response %s %q", response.Status, server)
	case !single && response.Close:
		return "", fmt.Errorf("the server closes after %s", response.Status)
	}
	return server, nil
}

func (c *Conn) datagram(deadline time.Time) (string, error) {
	request, response := strconv.Itoa(c.sequence), make([]byte, maxName)
	if err := c.send(deadline, request); err != nil {
		return "", err
	}
	for {
		n, err := c.conn.Read(response)
		if err != nil {
			return "", err
		}
		server, echoed, _ := strings.Cut(string(response[:n]), "\n")
		if was := c.last.Server; was != "" && server != was {
			return server, fmt.Errorf("%w: from %s to %s", ErrServerChanged, was, server)
		}
		if echoed == request { // otherwise a late response to an earlier request
			return server, nil
		}
	}
}

// Keep makes a request at an interval until ctx ends or the connection breaks.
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

// Last returns the latest exchange.
func (c *Conn) Last() Exchange {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.last
}

// Err returns why the connection is broken, or nil.
func (c *Conn) Err() error { return c.Last().Err }

// Gap is the longest time that a request took.
func (c *Conn) Gap() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.gap
}

// History returns the latest 10,000 exchanges, oldest first.
func (c *Conn) History() []Exchange {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.history)
}

// LocalAddr is the client's end, by which the connection is found in a director's table.
func (c *Conn) LocalAddr() net.Addr { return c.conn.LocalAddr() }

// Close closes the connection.
func (c *Conn) Close() error { return c.conn.Close() }

// Conns is a set of long-lived connections.
type Conns []*Conn

// Ask makes one request on each connection. It returns how many are broken, and one of the errors.
// The order is random: in the original order, a new director could repeat the old one's choices by chance.
func (c Conns) Ask() (broken int, example error) {
	errs, slots := make(chan error, len(c)), make(chan struct{}, parallelAsks)
	for _, i := range rand.Perm(len(c)) {
		slots <- struct{}{}
		go func() {
			errs <- c[i].Ask()
			<-slots
		}()
	}
	for range c {
		if err := <-errs; err != nil {
			broken, example = broken+1, err
		}
	}
	return broken, example
}

// Close closes all connections.
func (c Conns) Close() {
	for _, conn := range c {
		_ = conn.Close() // it may be broken
	}
}
