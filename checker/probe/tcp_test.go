package probe_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorate/checker"
	"quorate/checker/probe"
	"quorate/config"
	"quorate/internal/harness/poll"
	"quorate/internal/harness/testenv"
)

func listen(t testing.TB, at string) (*net.TCPListener, netip.AddrPort) {
	t.Helper()
	l, err := net.Listen("tcp", at)
	if err != nil {
		t.Skipf("cannot listen on %s: %v", at, err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l.(*net.TCPListener), l.Addr().(*net.TCPAddr).AddrPort()
}

func tcpCheck(target netip.AddrPort, source netip.Addr, timeout time.Duration) *config.Check {
	c := &config.Check{Kind: "TCP_CHECK"}
	c.ConnectIP.V, c.ConnectPort.V, c.BindTo.V, c.ConnectTimeout.V = target.Addr(), int(target.Port()),
		source, timeout
	return c
}

// batched carries out a check by a Batch, which must come to the same answer as Run.
func batched(t testing.TB, c *config.Check) checker.Result {
	t.Helper()
	if !probe.Fits(c) {
		t.Fatalf("no check for a batch: %+v", c)
	}
	out := make(chan []probe.Answer, 1)
	b, err := probe.NewBatch(1, func(list []probe.Answer) { out <- list })
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	shared := *c // as the checker worker has it; see config.Options.ShareChecks
	shared.ConnectIP.V = netip.Addr{}
	b.Start([]probe.Attempt{{ID: "one", Check: &shared, Server: c.ConnectIP.V}})
	select {
	case list := <-out:
		if len(list) != 1 || list[0].ID != "one" {
			t.Fatalf("got %+v", list)
		}
		return list[0].Result
	case <-time.After(2 * time.Minute):
		t.Fatal("no answer")
	}
	return checker.Result{}
}

// TestTCPAnswers shows success over both families, the source address the server sees, and the kind
// goodbye: a FIN.
func TestTCPAnswers(t *testing.T) {
	for _, at := range []string{"127.0.0.1:0", "[::1]:0"} {
		t.Run(at, func(t *testing.T) {
			l, target := listen(t, at)
			source := target.Addr()
			if source.Is4() {
				source = netip.MustParseAddr("127.0.0.77")
			}
			check := tcpCheck(target, source, 10*time.Second)
			for name, r := range map[string]func() checker.Result{
				"alone": func() checker.Result {
					return probe.Run(context.Background(), probe.Host{}, check)
				},
				"in a batch": func() checker.Result { return batched(t, check) },
			} {
				type seen struct {
					from netip.Addr
					err  error
				}
				server := make(chan seen, 1)
				go func() {
					c, err := l.Accept()
					if err != nil {
						server <- seen{err: err}
						return
					}
					defer func() { _ = c.Close() }()
					_, err = c.Read(make([]byte, 1))
					server <- seen{c.RemoteAddr().(*net.TCPAddr).AddrPort().Addr(), err}
				}()
				if r := r(); !r.OK || r.Detail != probe.Connected {
					t.Fatalf("%s: got %+v", name, r)
				}
				s := <-server
				if s.err != io.EOF {
					t.Errorf("%s: the server read %v, want a clean end", name, s.err)
				}
				if s.from != source {
					t.Errorf("%s: the server saw %s, want %s", name, s.from, source)
				}
			}
		})
	}
}

// TestTCPQuiet shows that a server does not hear of the checks in a batch, or else, when this
// machine was too slow, of a connection with a clean end.
func TestTCPQuiet(t *testing.T) {
	for _, at := range []string{"127.0.0.1:0", "[::1]:0"} {
		t.Run(at, func(t *testing.T) {
			const n = 50
			l, target := listen(t, at)
			out := make(chan []probe.Answer, n)
			b, err := probe.NewBatch(10, func(list []probe.Answer) { out <- list })
			if err != nil {
				t.Fatal(err)
			}
			defer b.Close()
			for range n {
				b.Start([]probe.Attempt{{Check: tcpCheck(target, netip.Addr{}, 10*time.Second)}})
				if list := <-out; len(list) != 1 || list[0].Detail != probe.Connected {
					t.Fatalf("got %+v", list)
				}
			}
			heard := 0
			for ; ; heard++ {
				_ = l.SetDeadline(time.Now().Add(300 * time.Millisecond))
				c, err := l.Accept()
				if err != nil {
					break
				}
				if _, err := c.Read(make([]byte, 1)); err != io.EOF {
					t.Errorf("the server read %v, want a clean end", err)
				}
				_ = c.Close()
			}
			if heard > n/2 {
				t.Errorf("the server heard of %d checks out of %d", heard, n)
			}
		})
	}
}

// TestTCPWords shows that each cause is told by its own words, and that none takes longer than it
// must.
func TestTCPWords(t *testing.T) {
	l, closed := listen(t, "127.0.0.1:0")
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	silent := full(t)
	cancelled, cancel := context.WithCancel(context.Background())
	cancel()
	expired, cancel2 := context.WithTimeout(context.Background(), 20*time.Millisecond)
	defer cancel2()
	for _, c := range []struct {
		name    string
		ctx     context.Context
		target  netip.AddrPort
		source  netip.Addr
		timeout time.Duration
		want    string
	}{
		{"closed port", context.Background(), closed, netip.Addr{}, time.Hour, "connection refused"},
		{"silence", context.Background(), silent, netip.Addr{}, 150 * time.Millisecond, "no answer within 150ms"},
		{"foreign source", context.Background(), closed, netip.MustParseAddr("198.51.100.7"), time.Hour,
			"source address 198.51.100.7 is not on this host"},
		{"cancelled", cancelled, silent, netip.Addr{}, time.Hour, "cancelled"},
		{"caller's deadline", expired, silent, netip.Addr{}, time.Hour, "no answer before the check's deadline"},
		{"broadcast", context.Background(), netip.MustParseAddrPort("255.255.255.255:80"), netip.Addr{},
			time.Hour, "network is unreachable"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var r checker.Result
			poll.Returns(t, "the check", func() {
				r = probe.Run(c.ctx, probe.Host{}, tcpCheck(c.target, c.source, c.timeout))
			})
			if r.OK || r.Detail != c.want {
				t.Errorf("got %+v, want %q", r, c.want)
			}
			if c.ctx != context.Background() {
				return // a batch has none
			}
			if b := batched(t, tcpCheck(c.target, c.source, c.timeout)); b != r {
				t.Errorf("in a batch: %+v", b)
			}
		})
	}
}

// TestBatchOfMany shows that silent servers keep a batch from nothing but their own places, that
// each gets its answer once, and that what is over the limit waits.
func TestBatchOfMany(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const n, limit = 3000, 100
	l, target := listen(t, "127.0.0.1:0")
	silent := full(t)
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			_ = c.Close()
		}
	}()
	out := make(chan []probe.Answer, n)
	b, err := probe.NewBatch(limit, func(list []probe.Answer) { out <- list })
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	var list []probe.Attempt
	for k := range limit / 2 {
		list = append(list, probe.Attempt{ID: fmt.Sprint("silent ", k), Check: tcpCheck(silent, netip.Addr{},
			5*time.Second)})
	}
	for k := range n {
		list = append(list, probe.Attempt{ID: fmt.Sprint(k), Check: tcpCheck(target, netip.Addr{},
			10*time.Second)})
	}
	b.Start(list[:n/2])
	b.Start(list[n/2:])
	seen := map[string]checker.Result{}
	for len(seen) < len(list) {
		select {
		case answers := <-out:
			for _, a := range answers {
				if _, twice := seen[a.ID]; twice {
					t.Fatalf("%s is answered twice", a.ID)
				}
				seen[a.ID] = a.Result
				if up := !strings.HasPrefix(a.ID, "silent"); a.OK != up {
					t.Errorf("%s: %+v", a.ID, a.Result)
				} else if !up && len(seen) <= n {
					t.Errorf("%s is answered before the servers that are well", a.ID)
				}
			}
		case <-time.After(30 * time.Second):
			t.Fatalf("%d of %d are answered", len(seen), len(list))
		}
	}
}

// bound returns a TCP socket on a loopback port. It refuses connections until it listens.
func bound(t *testing.T) (fd int, at netip.AddrPort) {
	t.Helper()
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	must(t, err)
	t.Cleanup(func() { _ = syscall.Close(fd) })
	must(t, syscall.Bind(fd, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}))
	sa, err := syscall.Getsockname(fd)
	must(t, err)
	return fd, netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), uint16(sa.(*syscall.SockaddrInet4).Port))
}

// full returns the address of a listener whose queue is full, so that the kernel drops every
// further SYN.
func full(t *testing.T) netip.AddrPort {
	t.Helper()
	fd, at := bound(t)
	must(t, syscall.Listen(fd, 0))
	first, err := net.Dial("tcp", at.String()) // without a timeout, which a stall could pass for a full queue
	must(t, err)
	t.Cleanup(func() { _ = first.Close() })
	for range 8 {
		c, err := net.DialTimeout("tcp", at.String(), 100*time.Millisecond)
		if err != nil {
			return at
		}
		t.Cleanup(func() { _ = c.Close() })
	}
	t.Fatal("the queue of a listener with backlog 0 does not fill")
	return at
}
