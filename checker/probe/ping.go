package probe

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"syscall"

	probing "github.com/prometheus-community/pro-bing"

	"quorate/checker"
	"quorate/config"
)

var _ = register("PING_CHECK", ping)

// ping sends one ICMP echo request (RFC 792, RFC 4443 4.1).
func ping(ctx context.Context, _ Host, c *config.Check) checker.Result {
	ctx, cancel := context.WithTimeout(ctx, c.ConnectTimeout.V)
	defer cancel()
	p := probing.New(c.ConnectIP.V.String())
	p.Count, p.Timeout, p.RecordRtts = 1, c.ConnectTimeout.V, false
	p.SetLogger(nil)
	if c.BindTo.V.IsValid() {
		p.Source = c.BindTo.V.String()
	}
	if c.Bind != nil {
		p.InterfaceName = c.Bind.Iface.V
		p.SetMark(uint(c.Bind.FWMark.V))
	}
	p.SetPrivileged(true) // a raw socket; without the right to it the kernel's own kind for everybody
	err := p.RunWithContext(ctx)
	if errors.Is(err, syscall.EPERM) {
		p.SetPrivileged(false)
		err = p.RunWithContext(ctx)
	}
	switch {
	case err != nil && !errors.Is(err, context.DeadlineExceeded):
		return failed("%s", words(ctx, err, c))
	case p.Statistics().PacketsRecv == 0:
		return failed("no answer within %s", c.ConnectTimeout.V)
	}
	return good("answered")
}

// filteredHere says whether a packet filter of this host keeps a ping from leaving. Without the
// right to ping it is the socket that cannot be had.
func filteredHere(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "write" && errors.Is(err, syscall.EPERM)
}

// Echo pings an address once and says whether that was answered before ctx ended. Only root may.
func Echo(ctx context.Context, a netip.Addr) (answered bool, err error) {
	p := probing.New(a.String())
	p.Count, p.RecordRtts = 1, false
	p.SetLogger(nil)
	p.SetPrivileged(true)
	err = p.RunWithContext(ctx)
	switch s := p.Statistics(); {
	case s.PacketsRecv > 0:
		return true, nil
	case filteredHere(err):
		return false, nil
	case err != nil && ctx.Err() == nil:
		return false, err
	case s.PacketsSent == 0:
		return false, errors.New("no echo request was sent")
	}
	return false, nil
}
