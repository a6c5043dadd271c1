package fleet

import (
	"context"
	"errors"
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"quorate/agent/internal/mss"
	"quorate/internal/base/ownaddr"
)

// deadAfter is for how long a connection may get no answer to what was sent. A host that has lost
// the address of its end gets none, and the kernel would try for a quarter of an hour.
const deadAfter = 7 * time.Second

// keepAlive asks an idle connection.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: deadAfter, Interval: deadAfter / 3, Count: 3}

// Dialer is for connections to the port of a member.
func Dialer(timeout time.Duration) *net.Dialer {
	return &net.Dialer{Timeout: timeout, KeepAliveConfig: keepAlive,
		Control: func(network, address string, c syscall.RawConn) error {
			return errors.Join(tune(network, address, c), ownaddr.AvoidVIPs(network, address, c))
		}}
}

// Listen opens the port of this member.
func Listen(ctx context.Context, address string) (net.Listener, error) {
	cfg := net.ListenConfig{KeepAliveConfig: keepAlive, Control: tune}
	// Go listens with Multipath TCP by default, whose sockets refuse the options of tune. A kernel without it
	// may run modprobe first, while this director's leases are running out.
	cfg.SetMultipathTCP(false)
	return cfg.Listen(ctx, "tcp", address)
}

func tune(_, _ string, c syscall.RawConn) error { return errors.Join(endDead(c), mss.Limit(c)) }

// endDead has the kernel end a connection after deadAfter. Who is accepted inherits it.
func endDead(c syscall.RawConn) error {
	return c.Control(func(fd uintptr) { // without it a dead connection lasts longer, no more
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT,
			int(deadAfter.Milliseconds()))
		// Messages between members are few and small. Without the exponential back-off of their first retransmissions,
		// a lossy link delays them by fractions of a second, and does not cost the quorum that a failover needs.
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_THIN_LINEAR_TIMEOUTS, 1)
		// After a cut of some seconds, the next retransmission could come only at deadAfter. A request would then wait
		// for it and fail, although the network has returned. Linux has the option since 6.15.
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_RTO_MAX_MS, int(time.Second.Milliseconds()))
	})
}
