package netnstests

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"quorate/internal/harness/lab"
)

// clientsPerStep is how many client addresses a round has. After each step, each opens a connection to each service.
const clientsPerStep = 3

func failingClient(n int) netip.Addr { return netip.AddrFrom4([4]byte{192, 168, 2, byte(101 + n)}) }

// A serviceClient is one client address at one service of one director.
type serviceClient struct {
	director        string
	service, client int
}

// An openConn is a TCP connection that lasts until the end of its round. An idle one sends nothing before then.
type openConn struct {
	serviceClient
	server         string
	busy           bool
	broken, goesOn atomic.Bool
}

// A failingRound has the clients of a sequence of steps, after which all servers work again.
type failingRound struct {
	ctx     context.Context
	ending  chan struct{}
	steps   int
	clients [clientsPerStep]netip.Addr

	mu     sync.Mutex
	conns  []*openConn
	sticky map[serviceClient]string // the last server, if it was working
	moved  map[string][]int         // sticky clients that have left a working server, by director and service
	atZero int                      // visits of sticky clients whose server had weight 0
}

func (s *failingSite) perService() map[string][]int {
	return map[string][]int{"d1": make([]int, len(s.services)), "k1": make([]int, len(s.services))}
}

// entryOf returns a server's line in the table of a service, or "".
func entryOf(table []string, server string) string {
	at := slices.IndexFunc(table, func(line string) bool { return strings.HasPrefix(line, addresses[server]+" ") })
	if at < 0 {
		return ""
	}
	return table[at]
}

// addClients opens connections, and returns how many were served, by director and service.
func (s *failingSite) addClients(table [][]string) map[string][]int {
	var opening sync.WaitGroup
	r, served := s.round, s.perService()
	r.steps++
	for director := range s.vips {
		for k := range len(s.services) * clientsPerStep {
			who := serviceClient{director, k / clientsPerStep, k % clientsPerStep}
			busy := who.client == r.steps%clientsPerStep && r.steps%4 == 1 // more would overload a guest
			opening.Go(func() {
				server := s.visit(who, busy)
				r.mu.Lock()
				defer r.mu.Unlock()
				if server != "" {
					served[director][who.service]++
				}
				if strings.Contains(s.services[who.service].settings, persistent) {
					s.followSticky(who, server, table[who.service])
				}
			})
		}
	}
	opening.Wait()
	return served
}

// followSticky notes which server a sticky client has got, if any.
func (s *failingSite) followSticky(who serviceClient, server string, table []string) {
	r := s.round
	if was := r.sticky[who]; was != "" && s.state(was) == "works" && entryOf(table, was) != "" {
		if server != was && server != "" {
			r.moved[who.director][who.service]++
		}
		if strings.HasSuffix(entryOf(table, was), " 0") {
			r.atZero++
		}
	}
	if delete(r.sticky, who); s.state(server) == "works" {
		r.sticky[who] = server
	}
}

// visit opens a connection or a flow, and returns the server that has answered.
func (s *failingSite) visit(who serviceClient, busy bool) (server string) {
	const connectTimeout, interval = 2 * time.Second, 2 * time.Second
	r, v := s.round, s.services[who.service]
	client := lab.Client{Host: s.lab.Host("client"), To: netip.AddrPortFrom(s.vips[who.director], v.port),
		From: []netip.Addr{r.clients[who.client]}, Protocol: v.protocol, Timeout: 3 * time.Minute}
	if v.protocol == lab.UDP {
		client.Timeout = connectTimeout
	}
	ctx, stop := context.WithTimeout(r.ctx, connectTimeout)
	defer stop()
	conn, err := client.Open(ctx)
	if err != nil {
		return ""
	}
	context.AfterFunc(r.ctx, func() { _ = conn.Close() })
	c := &openConn{serviceClient: who, server: conn.Last().Server, busy: busy}
	if v.protocol == lab.UDP { // flows may move, but none may reach a removed server
		if who.director == "d1" && who.client == r.steps%clientsPerStep {
			go conn.Keep(r.ctx, interval)
		}
		return c.server
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.conns = append(r.conns, c)
	go func() {
		var tick <-chan time.Time
		if busy {
			tick = time.Tick(interval)
		}
		for last := false; !last; {
			select {
			case <-tick:
			case <-r.ending:
				last = true
			}
			if conn.Ask() != nil {
				c.broken.Store(true)
				return
			}
		}
		c.goesOn.Store(true)
	}()
	return c.server
}

// countLosses ends a round with a request on each connection. Those of a sorry server that is out again may stall.
func (s *failingSite) countLosses() {
	r, table := s.round, s.servers("d1")
	close(r.ending)
	time.Sleep(time.Second) // for the resets of connections that should stall
	s.eventually(2*time.Minute, "the connections go on", func() string {
		for _, c := range r.conns {
			if !c.broken.Load() && !c.goesOn.Load() && entryOf(table[c.service], c.server) != "" {
				return fmt.Sprintf("%+v still waits for %s", c.serviceClient, c.server)
			}
		}
		return ""
	})
	busy, idle := s.perService(), s.perService()
	for _, c := range r.conns {
		if c.broken.Load() && c.busy {
			busy[c.director][c.service]++
		} else if c.broken.Load() {
			idle[c.director][c.service]++
		}
	}
	for what, n := range map[string]map[string][]int{"broken busy connections": busy, "broken idle connections": idle,
		"moved sticky clients": r.moved} {
		s.Logf("%s: %v", what, n)
		for k, v := range s.services {
			if n["d1"][k] > n["k1"][k] {
				s.Errorf("%d %s, but %d under keepalived: %+v", n["d1"][k], what, n["k1"][k], v)
			}
		}
	}
	s.Logf("there were %d TCP connections, and %d visits of sticky clients at weight 0", len(r.conns), r.atZero)
	if len(r.conns) == 0 || r.atZero == 0 {
		s.Error("the round has compared nothing")
	}
}
