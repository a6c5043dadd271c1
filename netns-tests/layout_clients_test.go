package netnstests

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"quorate/sim/netns"
)

const (
	// requestInterval separates a client's new connections, and the requests of a busy one.
	requestInterval = 100 * time.Millisecond
	// newTimeout is shorter than the first retransmission of a SYN, so failures add up to the outage.
	newTimeout = 900 * time.Millisecond
	// hangTimeout is longer than the fifth retransmission of a request, which follows a takeover.
	hangTimeout = 9 * time.Second

	busyConns = 3
	idleConns = 10
)

// The times after a fault's last step.
const (
	calmAfter   = 5 * time.Second // any takeover is over
	expiryAfter = 6 * time.Second // the clients' neighbour entries expire, and the directors' a second later
	endAfter    = 10 * time.Second
)

// clientConn is a keep-alive connection.
type clientConn struct {
	*net.TCPConn
	responses *bufio.Reader
}

// request returns the name of the director that answered.
func (c clientConn) request(deadline time.Time) (director string, err error) {
	_ = c.SetDeadline(deadline)
	if _, err := io.WriteString(c, "GET / HTTP/1.1\r\nHost: lab\r\n\r\n"); err != nil {
		return "", err
	}
	response, err := http.ReadResponse(c.responses, nil)
	if err != nil {
		return "", err
	}
	defer func() { _ = response.Body.Close() }()
	body, err := io.ReadAll(response.Body)
	words := strings.Fields(string(body))
	if err != nil || response.StatusCode != http.StatusOK || len(words) == 0 {
		return "", fmt.Errorf("%s: %q, %v", response.Status, body, err)
	}
	return words[len(words)-1], nil
}

// attempt is a new connection with one request.
type attempt struct {
	at       time.Duration // since the start of the fault
	director string        // empty if it failed
}

// connCost is what a fault cost one user of keep-alive connections.
type connCost struct {
	failed  int
	longest time.Duration // wait for a response or an error
}

// clientCost is what a fault cost one client host.
type clientCost struct {
	attempts []attempt
	busy     [busyConns]connCost // send all the time, and reconnect after an error
	idle     [idleConns]connCost // opened before the fault; each sends at its own time, and again at the end
	later    [busyConns]connCost // busy connections that are opened when calm has returned
}

// layoutLoad is the traffic of one client host.
type layoutLoad struct {
	host *netns.Host
	to   string
	open []clientConn // the busy connections, then the idle ones

	created time.Time
	ended   atomic.Bool
	running sync.WaitGroup
	mu      sync.Mutex // guards attempts
	clientCost
}

// connect opens a connection and makes one request.
func (l *layoutLoad) connect() (c clientConn, director string, err error) {
	deadline := time.Now().Add(newTimeout)
	var conn net.Conn
	err = l.host.Do(func() (err error) {
		conn, err = (&net.Dialer{Deadline: deadline, KeepAlive: -1}).Dial("tcp", l.to)
		return err
	})
	if err != nil {
		return clientConn{}, "", err
	}
	c = clientConn{conn.(*net.TCPConn), bufio.NewReader(conn)}
	_ = c.SetLinger(0) // a closed connection must not go on sending
	// use turns the probes on.
	_ = c.SetKeepAliveConfig(net.KeepAliveConfig{Idle: time.Second, Interval: time.Second, Count: 20})
	director, err = c.request(deadline)
	if err != nil {
		_ = c.Close()
		return clientConn{}, "", err
	}
	return c, director, nil
}

// newLayoutLoad opens the connections that precede the fault.
func (s *layoutSite) newLayoutLoad(c layoutClient) *layoutLoad {
	l := &layoutLoad{host: s.lab.Host(c.host), to: net.JoinHostPort(c.vip, "80"), created: time.Now()}
	for range busyConns + idleConns {
		s.eventually(5*time.Second, fmt.Sprintf("%s serves %s before the fault", s.kind, c.host), func() string {
			conn, director, err := l.connect()
			if err != nil {
				return err.Error()
			}
			s.Cleanup(func() { _ = conn.Close() })
			if director != "d1" && !s.hasMoved() {
				return director + " answers"
			}
			l.open = append(l.open, conn)
			return ""
		})
	}
	s.Cleanup(func() { // before the lab is closed
		l.ended.Store(true)
		l.running.Wait()
	})
	return l
}

// start begins the new and the busy connections.
func (l *layoutLoad) start() {
	l.running.Go(func() {
		for ; !l.ended.Load(); nextRequestTick() {
			l.running.Go(l.attempt)
		}
	})
	for i := range busyConns {
		l.running.Go(func() { l.keepBusy(&l.busy[i], l.open[i]) })
	}
}

// schedule sets the times of the idle and the later connections, and of the end.
func (l *layoutLoad) schedule(began time.Time, length time.Duration) {
	after := func(offset time.Duration, act func()) {
		l.running.Go(func() {
			time.Sleep(time.Until(began.Add(offset)))
			act()
		})
	}
	again := began.Add(length + endAfter - time.Second)
	for i, conn := range l.open[busyConns:] {
		after((length+expiryAfter)*time.Duration(i+1)/idleConns, func() { l.useTwice(&l.idle[i], conn, again) })
	}
	for i := range busyConns {
		after(length+calmAfter, func() { l.keepBusy(&l.later[i], clientConn{}) })
	}
	after(length+endAfter, func() { l.ended.Store(true) })
}

// nextRequestTick is aligned, so that all clients share their wake-ups.
func nextRequestTick() {
	time.Sleep(time.Until(time.Now().Truncate(requestInterval).Add(requestInterval)))
}

func (l *layoutLoad) attempt() {
	at := time.Since(l.created)
	conn, director, err := l.connect()
	if err == nil {
		_ = conn.Close()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.attempts = append(l.attempts, attempt{at, director})
}

// keepBusy does not count failures to reconnect, because the attempts measure those.
func (l *layoutLoad) keepBusy(cost *connCost, conn clientConn) {
	for ; !l.ended.Load(); nextRequestTick() {
		if conn.TCPConn == nil {
			conn, _, _ = l.connect()
		} else if !cost.use(conn) {
			conn = clientConn{}
		}
	}
	if conn.TCPConn != nil {
		_ = conn.Close()
	}
}

// useTwice reconnects after an error. Otherwise only connections to the first owner would count, and a second move
// back to it would seem to cost nothing.
func (l *layoutLoad) useTwice(cost *connCost, conn clientConn, again time.Time) {
	if !cost.use(conn) {
		for conn = (clientConn{}); conn.TCPConn == nil && time.Now().Before(again); nextRequestTick() {
			conn, _, _ = l.connect()
		}
	}
	if conn.TCPConn != nil {
		time.Sleep(time.Until(again))
		cost.use(conn)
		_ = conn.Close()
	}
}

// use makes a request, and closes the connection if that fails.
func (c *connCost) use(conn clientConn) (ok bool) {
	// If a fault falls between the ACK of a request and its response, the client has nothing to retransmit. Probes
	// keep that chance from deciding a trial.
	_ = conn.SetKeepAlive(true)
	defer conn.SetKeepAlive(false)
	sent := time.Now()
	_, err := conn.request(sent.Add(hangTimeout))
	c.longest = max(c.longest, time.Since(sent))
	if err != nil {
		c.failed++
		_ = conn.Close()
	}
	return err == nil
}

// result waits for the last request, and dates the attempts from the start of the fault.
func (l *layoutLoad) result(began time.Time) clientCost {
	l.running.Wait()
	for i := range l.attempts {
		l.attempts[i].at -= began.Sub(l.created)
	}
	slices.SortFunc(l.attempts, func(a, b attempt) int { return cmp.Compare(a.at, b.at) })
	return l.clientCost
}
