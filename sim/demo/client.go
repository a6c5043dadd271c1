package demo

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"quorate/sim/held"
	"quorate/sim/netns"
)

const (
	rate           = 20 // requests per second
	interval       = time.Second / rate
	requestTimeout = time.Second
	maxAnswer      = 256 // bytes read of an answer: a host's name

	holds     = 16 // connections that stay open
	holdEvery = 2 * time.Second
)

// request is one GET. The instants are since the show began.
type request struct {
	sent, done time.Duration
	server     string // who answered; empty: lost
	err        error
}

// client sends requests at a fixed rate, each on a connection of its own, whatever became of those
// before.
type client struct {
	host    *netns.Host
	url     string
	sources []netip.Addr // taken in turn: IPVS keeps one address on one real server (persistence)
	clock   func() time.Duration

	held []*held.Conn

	mu       sync.Mutex
	requests []request // finished ones
}

// hold opens what is missing of the connections on which there is a request now and then until ctx
// ends.
func (c *client) hold(ctx context.Context) error {
	for i := len(c.held); i < holds; i++ {
		conn, err := c.transport(c.sources[i%len(c.sources)]).DialContext(ctx, "tcp",
			netip.AddrPortFrom(vip, 80).String())
		if err != nil {
			return fmt.Errorf("open a long-lived connection: %w", err)
		}
		h := held.New(conn)
		c.held = append(c.held, h)
		go h.Keep(ctx, holdEvery)
	}
	return nil
}

// survivors is how many of these are answered once more, and why the others are not.
func (c *client) survivors() (n int, why error) {
	errs := make(chan error)
	for _, h := range c.held {
		go func() { errs <- h.Ask() }()
	}
	for range c.held {
		if err := <-errs; err != nil {
			why = err
			continue
		}
		n++
	}
	return n, why
}

// run sends until ctx ends, then waits for what is under way.
func (c *client) run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	var users []*http.Client
	for _, src := range c.sources {
		users = append(users, &http.Client{Timeout: requestTimeout, Transport: c.transport(src)})
	}
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for i := 0; ; i++ {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			wg.Add(1)
			go func() {
				defer wg.Done()
				c.one(users[i%len(users)])
			}()
		}
	}
}

// transport opens each connection in the client's namespace from the given source address.
func (c *client) transport(src netip.Addr) *http.Transport {
	dialer := net.Dialer{LocalAddr: net.TCPAddrFromAddrPort(netip.AddrPortFrom(src, 0))}
	return &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, network, address string) (conn net.Conn, err error) {
			err = c.host.Do(func() error {
				conn, err = dialer.DialContext(ctx, network, address)
				return err
			})
			return conn, err
		},
	}
}

func (c *client) one(user *http.Client) {
	r := request{sent: c.clock()}
	r.server, r.err = fetch(user, c.url)
	r.done = c.clock()
	c.mu.Lock()
	c.requests = append(c.requests, r)
	c.mu.Unlock()
}

// fetch returns the name the answering server gave.
func fetch(user *http.Client, url string) (string, error) {
	resp, err := user.Get(url)
	if err != nil {
		return "", err
	}
	defer func() { _ = resp.Body.Close() }()
	b, err := io.ReadAll(io.LimitReader(resp.Body, maxAnswer))
	if err != nil {
		return "", err
	}
	name := strings.TrimSpace(string(b))
	if resp.StatusCode != http.StatusOK || name == "" {
		return "", fmt.Errorf("unexpected response %s %q", resp.Status, name)
	}
	return name, nil
}

// finished returns the requests that were sent at or after an instant and have ended.
func (c *client) finished(since time.Duration) []request {
	c.mu.Lock()
	defer c.mu.Unlock()
	var out []request
	for _, r := range c.requests {
		if r.sent >= since {
			out = append(out, r)
		}
	}
	return out
}

// lostSince counts failures among the requests sent at or after an instant.
func (c *client) lostSince(since time.Duration) (sent, lost int) {
	for _, r := range c.finished(since) {
		sent++
		if r.err != nil {
			lost++
		}
	}
	return sent, lost
}

// measure is what the client saw.
type measure struct {
	Sent, Lost int
	// FirstLost and LastLost are when such requests were sent; FirstGood is when the first request
	// sent after LastLost was answered. All are -1 when there is none.
	FirstLost, LastLost, FirstGood time.Duration
	// Gap is the longest run of lost requests times their interval, and GapFrom is when its first
	// request was sent. Time in which the client sent nothing is not part of it.
	Gap, GapFrom time.Duration
	// Pause is the longest time between two requests, from PauseFrom, if the client skipped any.
	Pause, PauseFrom time.Duration
	Served           []served // by name
	LastError        error
}

type served struct {
	Server string
	Count  int
}

// measured sums requests up. The order of requests does not matter.
func measured(requests []request) measure {
	m := measure{Sent: len(requests), FirstLost: -1, LastLost: -1, FirstGood: -1}
	bySent := slices.Clone(requests)
	slices.SortFunc(bySent, func(a, b request) int { return int(a.sent - b.sent) })
	run := 0 // lost requests in a row
	for n, r := range bySent {
		if n > 0 {
			if previous := bySent[n-1].sent; r.sent-previous > max(m.Pause, 2*interval) {
				m.Pause, m.PauseFrom = r.sent-previous, previous
			}
		}
		if r.err == nil {
			run = 0
			i, found := slices.BinarySearchFunc(m.Served, r.server,
				func(s served, name string) int { return strings.Compare(s.Server, name) })
			if !found {
				m.Served = slices.Insert(m.Served, i, served{Server: r.server})
			}
			m.Served[i].Count++
			continue
		}
		m.Lost++
		run++
		if gap := time.Duration(run) * interval; gap > m.Gap {
			m.Gap, m.GapFrom = gap, bySent[n+1-run].sent
		}
		m.LastLost, m.LastError = r.sent, r.err
		if m.FirstLost < 0 {
			m.FirstLost = r.sent
		}
	}
	for _, r := range bySent {
		if m.Lost > 0 && r.err == nil && r.sent > m.LastLost && (m.FirstGood < 0 || r.done < m.FirstGood) {
			m.FirstGood = r.done
		}
	}
	return m
}
