package lab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"quorate/sim/netns"
)

// Client uses one service from a host of a lab. The servers are those of [Serve].
type Client struct {
	Host     *netns.Host
	To       netip.AddrPort
	Protocol Protocol // default TCP
	// From are source addresses, which OpenMany and Load take in turn: a persistent service keeps one
	// address on one server. By default the kernel chooses.
	From []netip.Addr
	// Timeout limits a handshake or a request. The default is 10 s.
	Timeout time.Duration
	// Strict fails a TCP request whose first SYN got no answer. Unlike a short Timeout, that reveals a
	// brief outage but not a busy machine.
	Strict bool
}

// The failures of a Strict request whose handshake succeeded.
var (
	ErrSYNLost = errors.New("served only after the SYN was repeated")
	ErrBroken  = errors.New("the connection broke")
)

// Ask makes one request on a new connection. Over UDP it sends a single datagram.
func (c Client) Ask(ctx context.Context) Exchange { return c.ask(ctx, 0) }

func (c Client) ask(ctx context.Context, turn int) Exchange {
	e := Exchange{Sent: time.Now()}
	var conn *Conn
	if conn, e.Err = c.dial(ctx, turn); e.Err == nil {
		// A quicker repetition follows a reset: the server still had a socket for the same port.
		late := c.Strict && time.Since(e.Sent) >= 900*time.Millisecond && retransmitted(conn.conn)
		if e.Server, e.Err = conn.request(e.Sent.Add(conn.timeout), true); c.Strict && e.Err != nil {
			e.Err = fmt.Errorf("%w: %w", ErrBroken, e.Err)
		} else if late {
			e.Err = ErrSYNLost
		}
		_ = conn.Close()
	}
	e.Done = time.Now()
	return e
}

func retransmitted(conn net.Conn) (did bool) {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return false
	}
	raw, err := tcp.SyscallConn()
	if err == nil {
		_ = raw.Control(func(fd uintptr) { // a closed socket fails its request anyway
			info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
			did = err == nil && info.Total_retrans > 0
		})
	}
	return did
}

// Dial opens a long-lived connection without a request. ctx limits only the handshake.
func (c Client) Dial(ctx context.Context) (*Conn, error) { return c.dial(ctx, 0) }

// Open opens a long-lived connection and makes a first request.
func (c Client) Open(ctx context.Context) (*Conn, error) {
	conns, err := c.OpenMany(ctx, 1)
	if err != nil {
		return nil, err
	}
	return conns[0], nil
}

// OpenMany is Open for n connections. After an error, none is open.
func (c Client) OpenMany(ctx context.Context, n int) (conns Conns, err error) {
	err = c.Host.Do(func() error { // once, because entering a namespace is slow in a guest
		for turn := range n {
			conn, err := c.dialHere(ctx, turn)
			if err != nil {
				return err
			}
			conns = append(conns, conn)
		}
		return nil
	})
	if err == nil {
		_, err = conns.Ask()
	}
	if err != nil {
		conns.Close()
		return nil, fmt.Errorf("open a long-lived connection: %w", err)
	}
	return conns, nil
}

func (c Client) dial(ctx context.Context, turn int) (conn *Conn, err error) {
	err = c.Host.Do(func() (err error) {
		conn, err = c.dialHere(ctx, turn)
		return err
	})
	return conn, err
}

// dialHere must run in the client's namespace.
func (c Client) dialHere(ctx context.Context, turn int) (*Conn, error) {
	dialer := net.Dialer{Timeout: cmp.Or(c.Timeout, defaultTimeout), KeepAlive: -1}
	if len(c.From) > 0 {
		from := netip.AddrPortFrom(c.From[turn%len(c.From)], 0)
		if dialer.LocalAddr = net.TCPAddrFromAddrPort(from); c.Protocol == UDP {
			dialer.LocalAddr = net.UDPAddrFromAddrPort(from)
		}
	} else if c.Protocol != UDP {
		dialer.Control = c.connectEarly
	}
	socket, err := dialer.DialContext(ctx, string(cmp.Or(c.Protocol, TCP)), c.To.String())
	if err != nil {
		return nil, err
	}
	conn := NewConn(socket)
	conn.timeout = dialer.Timeout
	return conn, nil
}

// connectEarly starts the handshake, which in a lab usually completes within the system call. The dialer
// then need not wait for the poller, which costs two thread switches and up to 40 ms in a busy guest.
func (c Client) connectEarly(_, _ string, raw syscall.RawConn) error {
	var peer syscall.Sockaddr = &syscall.SockaddrInet6{Addr: c.To.Addr().As16(), Port: int(c.To.Port())}
	if c.To.Addr().Is4() {
		peer = &syscall.SockaddrInet4{Addr: c.To.Addr().As4(), Port: int(c.To.Port())}
	}
	return raw.Control(func(fd uintptr) { _ = syscall.Connect(int(fd), peer) }) // the dialer gets any error again
}
