package netnstests

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// visitor is a client of a graySite.
type visitor struct {
	host, from, path string
	port             uint16
	every, patience  time.Duration
	fastOpen         bool
}

// remote returns an ordinary client behind the router, with its own address.
func (s *graySite) remote(from string) visitor {
	s.sh("client", "ip address replace "+from+"/32 dev eth0")
	return visitor{host: "client", from: from, path: "/", port: 80, every: 300 * time.Millisecond, patience: 3 * time.Second}
}

func (s *graySite) dial(ctx context.Context, v visitor) (conn net.Conn, err error) {
	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(v.from)}, Control: func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) {
			if v.fastOpen {
				_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_FASTOPEN_CONNECT, 1) // the test checks the counter
			}
		})
	}}
	err = s.lab.Host(v.host).Do(func() error {
		conn, err = d.DialContext(ctx, "tcp", netip.AddrPortFrom(vip, v.port).String())
		return err
	})
	return conn, err
}

// repeat calls f at a steady pace, until the result is called or the test ends.
func (s *graySite) repeat(every time.Duration, f func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(s.ctx)
	var calls sync.WaitGroup
	calls.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(every) {
			calls.Go(func() { f(ctx) })
		}
	})
	stop = func() {
		cancel()
		calls.Wait()
	}
	s.Cleanup(stop)
	return stop
}

// visit has a client fetch its page again and again.
func (s *graySite) visit(v visitor) (stop func()) {
	return s.repeat(v.every, func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, v.patience)
		defer cancel()
		conn, err := s.dial(ctx, v)
		if err != nil {
			return
		}
		context.AfterFunc(ctx, func() { _ = conn.Close() })
		_, _ = fmt.Fprintf(conn, "GET %s HTTP/1.0\r\n\r\n", v.path)
		_, _ = io.Copy(io.Discard, conn)
	})
}

// keepConnection has one connection fetch the page every second.
func (s *graySite) keepConnection(v visitor) (stop func()) {
	conn, err := s.dial(s.ctx, v)
	s.check(err)
	go func() { _, _ = io.Copy(io.Discard, conn) }()
	end := s.repeat(time.Second, func(context.Context) { _, _ = io.WriteString(conn, "GET / HTTP/1.1\r\nHost: vip\r\n\r\n") })
	s.Cleanup(func() { _ = conn.Close() })
	return end
}

// noticed is how long the owner may need to see a client.
const noticed = 12 * time.Second

// turnsBad has a client served, and then runs a command on a host.
func (s *graySite) turnsBad(v visitor, host, command string) (stop func()) {
	stop = s.visit(v)
	time.Sleep(noticed)
	s.sh(host, command)
	return stop
}

func together(stops ...func()) func() {
	return func() {
		for _, stop := range stops {
			stop()
		}
	}
}

// noise is a kind of client that is no fault of the directors.
type noise struct {
	name  string
	begin func(s *graySite) (stop func())
}

var (
	localMonitor = noise{"local", func(s *graySite) func() {
		return s.visit(visitor{host: "d1", from: addresses["d1"], path: "/", port: 80, every: time.Second, patience: time.Second})
	}}
	oldConnection = noise{"long-lived", func(s *graySite) func() { return s.keepConnection(s.remote("203.0.113.20")) }}
	deafClient    = noise{"deaf", func(s *graySite) func() {
		return s.turnsBad(s.remote("203.0.113.21"), "client", "iptables -A INPUT -d 203.0.113.21 -j DROP")
	}}
	spoofedSYNs = noise{"spoofed", func(s *graySite) func() {
		onEach("", "ip route replace blackhole 198.18.0.0/15").make(s)
		var stops []func()
		for _, from := range []string{"198.18.0.1", "198.18.0.2", "198.51.100.1", "198.51.100.2", "198.51.100.3"} {
			v := s.remote(from) // the router has no route back
			v.every = time.Second
			stops = append(stops, s.visit(v))
		}
		return together(stops...)
	}}
	noises = []noise{deafClient, spoofedSYNs, localMonitor, oldConnection,
		{"fast-open", func(s *graySite) func() {
			v := s.remote("203.0.113.22")
			stop := s.visit(v)
			time.Sleep(noticed)
			stop()
			v.fastOpen = true
			stop = s.visit(v)
			return func() {
				stop()
				s.sh("client", "nstat -asz TcpExtTCPFastOpenActive | grep -q 'Active  *[1-9]'")
			}
		}},
		{"slow", func(s *graySite) func() {
			v := s.remote("203.0.113.23")
			stop := s.visit(v)
			time.Sleep(noticed)
			stop()
			v.path, v.patience = "/slow", time.Second
			return s.visit(v)
		}},
		{"lossy", func(s *graySite) func() {
			return s.turnsBad(s.remote("203.0.113.24"), "client",
				"iptables -A INPUT -d 203.0.113.24 -m statistic --mode random --probability 0.6 -j DROP")
		}},
		{"vanishing", func(s *graySite) func() {
			v := s.remote("203.0.113.25")
			stop := s.keepConnection(v)
			s.turnsBad(v, "client", "iptables -A INPUT -d 203.0.113.25 -j DROP; sleep 3; iptables -A OUTPUT -s 203.0.113.25 -j DROP")()
			return stop
		}},
		{"banned", func(s *graySite) func() {
			return s.turnsBad(s.remote("203.0.113.26"), "d1", early+"-s 203.0.113.26 -j DROP")
		}},
		{"blackholed", func(s *graySite) func() {
			return s.turnsBad(s.remote("203.0.113.27"), "d1", "ip route add blackhole 203.0.113.27")
		}},
		{"subnet", func(s *graySite) func() { // the clients who were served before still pass
			s.sh("gw", "ip route add 100.64.0.0/24 dev client")
			return together(s.visit(s.remote("100.64.0.1")), s.visit(s.remote("100.64.0.2")),
				s.turnsBad(s.remote("100.64.0.3"), "d1", early+"-s 100.64.0.0/24 -j DROP"))
		}},
		{"other-port", func(s *graySite) func() {
			v := s.remote("203.0.113.28")
			v.port = 8081
			end := s.webOn("d1", v.port)
			defer end()
			stop := s.visit(v)
			time.Sleep(noticed)
			return stop
		}},
	}
)
