package probe

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"quorate/checker"
	"quorate/config"
)

var _ = register("UDP_CHECK", datagram)

// defaultPayload is what keepalived sends, and what servers may expect.
const defaultPayload = "keepalived check - keepalived ch"

// sendDatagram returns a socket on which replies can be read for one connect_timeout.
func sendDatagram(ctx context.Context, d *net.Dialer, c *config.Check,
	payload []byte) (conn net.Conn, hangUp func(), err error) {
	d.Timeout = 0 // connecting sends nothing
	if conn, err = d.DialContext(ctx, "udp", c.Target().String()); err != nil {
		return nil, nil, err
	}
	if _, err := conn.Write(payload); err != nil {
		_ = conn.Close()
		return nil, nil, err
	}
	_ = conn.SetDeadline(time.Now().Add(c.ConnectTimeout.V))
	stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })
	return conn, func() {
		stop()
		_ = conn.Close()
	}, nil
}

// withICMPErrors makes a dialer's sockets report every ICMP error. By default, Linux hides those that may be temporary,
// such as "host unreachable" after a failed ARP or ND lookup (udp(7), ip(7)).
func withICMPErrors(d *net.Dialer) *net.Dialer {
	bind := d.Control
	d.Control = func(network, address string, conn syscall.RawConn) (err error) {
		level, option := unix.SOL_IP, unix.IP_RECVERR
		if network == "udp6" {
			level, option = unix.SOL_IPV6, unix.IPV6_RECVERR
		}
		if cerr := conn.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), level, option, 1) }); cerr != nil {
			return cerr
		}
		if err != nil || bind == nil {
			return err
		}
		return bind(network, address, conn)
	}
	return d
}

// pendingError returns an ICMP error that arrived while this process was stalled until after its deadline.
func pendingError(conn net.Conn) error {
	raw, err := conn.(*net.UDPConn).SyscallConn()
	if err != nil {
		return err
	}
	no := 0
	if err := raw.Control(func(fd uintptr) {
		no, _ = unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_ERROR)
	}); err != nil || no == 0 {
		return err
	}
	return unix.Errno(no)
}

// datagram sends one. Without require_reply a server is down only if it, or a router, says that
// nobody is there: silence is good then, as to keepalived.
func datagram(ctx context.Context, _ Host, c *config.Check) checker.Result {
	payload, err := hex.DecodeString(c.UDP.Payload.V)
	if err != nil {
		return failed("the payload is invalid: %v", err)
	}
	if len(payload) == 0 {
		payload = []byte(defaultPayload)
	}
	conn, hangUp, err := sendDatagram(ctx, withICMPErrors(dialer(c, "udp")), c, payload)
	if errors.Is(err, unix.EADDRNOTAVAIL) || errors.Is(err, unix.EADDRINUSE) {
		return failed("%s", words(ctx, err, c)) // unlike other checks, also in keepalived
	}
	if err != nil {
		return failure(ctx, c, "", err)
	}
	defer hangUp()
	reply := make([]byte, 65536)
	n, err := conn.Read(reply)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		err = cmp.Or(pendingError(conn), err)
	}
	wanted := c.UDP.Reply.Set
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded) && !wanted && ctx.Err() == nil:
		return good("no ICMP error within " + c.ConnectTimeout.V.String() + " (this check does not require a reply)")
	case err != nil:
		return failure(ctx, c, "", err)
	case !wanted:
		return good(fmt.Sprintf("received a reply (%d bytes)", n))
	case c.UDP.Reply.V == "" && n < c.UDP.MinReply.V:
		return failed("the reply has %d bytes; lower min_reply_length (now %d)", n, c.UDP.MinReply.V)
	case c.UDP.Reply.V == "" && c.UDP.MaxReply.Set && n > c.UDP.MaxReply.V:
		return failed("the reply has %d bytes; raise max_reply_length (now %d)", n, c.UDP.MaxReply.V)
	case c.UDP.Reply.V == "": // keepalived applies the default maximum only together with a pattern
	case n < c.UDP.MinReply.V || n > c.UDP.MaxReply.V:
		return failed("the reply has %d bytes, expected %d to %d", n, c.UDP.MinReply.V, c.UDP.MaxReply.V)
	case !like(reply[:n], c.UDP.Reply.V):
		return failed("the reply begins with %x, expected %s", reply[:min(n, len(c.UDP.Reply.V)/2)],
			c.UDP.Reply.V)
	}
	return good(fmt.Sprintf("received the expected reply (%d bytes)", n))
}

// like compares the beginning of a reply with hexadecimal digits, of which x stands for any. As in keepalived,
// a reply may be shorter than the pattern; min_reply_length rules that out.
func like(reply []byte, want string) bool {
	got := hex.EncodeToString(reply)
	for k, d := range strings.ToLower(want[:min(len(want), len(got))]) {
		if d != 'x' && byte(d) != got[k] {
			return false
		}
	}
	return true
}
