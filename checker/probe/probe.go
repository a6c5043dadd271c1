package probe

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"net/textproto"
	"os"
	"strings"
	"syscall"
	"time"
	"unicode"

	"golang.org/x/sys/unix"

	"quorate/checker"
	"quorate/config"
)

// Host is what a probe needs of the program that runs it.
type Host struct {
	// Run runs a program to its end, at most limit. An error says why there is no exit code; a
	// NotStarted that there can be none.
	Run func(ctx context.Context, c config.Command, limit time.Duration) (exit int, err error)
}

// NotStarted is why a program cannot be started on this host.
type NotStarted struct {
	Why    string
	Policy checker.Refusal
}

func (e NotStarted) Error() string { return e.Why }

// attempt is one probe: it ends when ctx does, and at the latest after the check's own time-out.
type attempt func(ctx context.Context, h Host, c *config.Check) checker.Result

// kinds are the checks that this package carries out, by the name of their block. Each file adds
// its own.
var kinds = map[string]attempt{}

func register(kind string, a attempt) bool {
	kinds[kind] = a
	return true
}

// Run makes one attempt of a check. The answer says in words what it saw; see the package's
// description.
func Run(ctx context.Context, h Host, c *config.Check) checker.Result {
	a := kinds[c.Kind]
	if a == nil {
		return checker.Result{Detail: "this version does not support " + c.Kind}
	}
	r := a(ctx, h, c)
	r.Detail = plain(r.Detail)
	return r
}

// overallTimeout is why an attempt was ended, whatever step it had reached.
type overallTimeout time.Duration

func (d overallTimeout) Error() string { return "no answer within " + time.Duration(d).String() }

// WithTimeout returns a context that limits a whole attempt of c to d, which must be at least its connect_timeout.
// A UDP_CHECK keeps its own timeout, because silence until then can be its success.
func WithTimeout(ctx context.Context, c *config.Check, d time.Duration) (context.Context, context.CancelFunc) {
	if c.UDP != nil {
		return context.WithCancel(ctx)
	}
	return context.WithTimeoutCause(ctx, d, overallTimeout(d))
}

// contextErr is ctx.Err, but never nil after the deadline. A dialer copies the deadline to its socket, whose timer can
// run before the context's.
func contextErr(ctx context.Context) error {
	if at, ok := ctx.Deadline(); ok && !time.Now().Before(at) {
		<-ctx.Done()
	}
	return ctx.Err()
}

// maxDetail is how much of what a server says goes into logs, mails and status.
const maxDetail = 300

// plain makes one short line of a text in which a server may be quoted. Whoever writes such a text
// puts the server's words into quotation marks: they may look like what this program says.
func plain(s string) string {
	if len(s) <= maxDetail && strings.IndexFunc(s, func(r rune) bool { return r < ' ' || r > '~' }) < 0 {
		return s // as nearly always
	}
	s = strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return ' '
		}
		return r
	}, strings.ToValidUTF8(s, "?"))
	if r := []rune(s); len(r) > maxDetail {
		s = string(r[:maxDetail]) + "…"
		if (strings.Count(s, `"`)-strings.Count(s, `\"`))%2 != 0 { // the quotation was cut
			s += `"`
		}
	}
	return s
}

func failed(format string, args ...any) checker.Result {
	return checker.Result{Detail: fmt.Sprintf(format, args...)}
}

func good(detail string) checker.Result { return checker.Result{OK: true, Detail: detail} }

// dialer connects as a check asks for: from its address, port and interface, with its mark.
func dialer(c *config.Check, network string) *net.Dialer {
	// Keep-alive probes make no sense for a connection that lives for microseconds.
	d := &net.Dialer{Timeout: c.ConnectTimeout.V, KeepAlive: -1}
	port := 0
	if c.Bind != nil {
		port = c.Bind.Port.V
		d.Control = bind(c.Bind)
	}
	if !c.BindTo.V.IsValid() && port == 0 {
		return d
	}
	from := c.BindTo.V
	if !from.IsValid() {
		from = netip.IPv4Unspecified()
		if c.ConnectIP.V.Is6() {
			from = netip.IPv6Unspecified()
		}
	}
	at := netip.AddrPortFrom(from, uint16(port))
	d.LocalAddr = net.TCPAddrFromAddrPort(at)
	if network == "udp" {
		d.LocalAddr = net.UDPAddrFromAddrPort(at)
	}
	return d
}

// bind applies bind_if, fwmark and what a fixed port needs, before the socket is bound.
func bind(b *config.CheckBind) func(string, string, syscall.RawConn) error {
	return func(_, _ string, conn syscall.RawConn) error {
		var err error
		if cerr := conn.Control(func(fd uintptr) { err = applyBind(int(fd), b) }); cerr != nil {
			return cerr
		}
		return err
	}
}

func applyBind(fd int, b *config.CheckBind) (err error) {
	set := func(what string, e error) {
		if e != nil && err == nil {
			err = fmt.Errorf("%s: %w", what, e)
		}
	}
	if b.Iface.V != "" {
		set("bind_if "+b.Iface.V, unix.SetsockoptString(fd, unix.SOL_SOCKET, unix.SO_BINDTODEVICE, b.Iface.V))
	}
	if b.FWMark.V != 0 {
		set("fwmark", unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_MARK, b.FWMark.V))
	}
	if b.Port.V != 0 { // the connection before this one may still be in TIME_WAIT
		set("bind_port", unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1))
	}
	return err
}

// failure is the result of an attempt that ends with an error. If this host lacks the source address, port, interface
// or socket, the attempt says nothing about the server, which keeps its state as in keepalived.
func failure(ctx context.Context, c *config.Check, prefix string, err error) checker.Result {
	r := checker.Result{Detail: prefix + words(ctx, err, c)}
	switch no, _ := errors.AsType[syscall.Errno](err); no {
	case syscall.EADDRNOTAVAIL, syscall.EADDRINUSE, syscall.ENODEV, syscall.EMFILE, syscall.ENFILE:
		r.Skipped, r.Silent = true, true
	}
	return r
}

// words says why a connection attempt, or what came after it, failed.
func words(ctx context.Context, err error, c *config.Check) string {
	var no syscall.Errno
	if errors.As(err, &no) {
		switch no {
		case syscall.ECONNREFUSED:
			return "connection refused"
		case syscall.ECONNRESET, syscall.EPIPE:
			return "connection reset"
		case syscall.EHOSTUNREACH:
			return "no route to host"
		case syscall.ENETUNREACH:
			return "network is unreachable"
		case syscall.EADDRNOTAVAIL:
			if c.BindTo.V.IsValid() {
				return fmt.Sprintf("source address %s is not on this host", c.BindTo.V)
			}
			if c.ConnectIP.V.Is6() {
				return "this host has no IPv6 source address for the check"
			}
			return "no local port or address is free"
		case syscall.EADDRINUSE:
			if c.Bind == nil || c.Bind.Port.V == 0 {
				return "no local port or address is free"
			}
			return fmt.Sprintf("source port %d is in use", c.Bind.Port.V)
		case syscall.ENODEV:
			if c.Bind != nil && c.Bind.Iface.V != "" {
				return fmt.Sprintf("there is no interface %s", c.Bind.Iface.V)
			}
		case syscall.EPERM, syscall.EACCES:
			return "the check is blocked by a firewall or security policy on this host"
		case syscall.EMFILE, syscall.ENFILE:
			return "this host has no file descriptor left for the check"
		case syscall.ETIMEDOUT:
			return "no answer; the kernel gave up before connect_timeout (" + c.ConnectTimeout.V.String() +
				") expired"
		}
		return no.Error()
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return "the server closed the connection"
	}
	var netErr net.Error
	var said *textproto.Error
	ended := contextErr(ctx) // read once, because ctx may end at any moment
	switch {
	case errors.As(err, &said):
		return fmt.Sprintf("%d %q", said.Code, said.Msg)
	case errors.Is(ended, context.Canceled):
		return "cancelled"
	case errors.Is(err, os.ErrDeadlineExceeded), errors.As(err, &netErr) && netErr.Timeout():
		if total, ok := errors.AsType[overallTimeout](context.Cause(ctx)); ok {
			return total.Error()
		}
		if ended != nil {
			return "no answer before the check's deadline"
		}
		return "no answer within " + c.ConnectTimeout.V.String()
	}
	return c.Conceal(err.Error()) // it may quote the server
}
