package echo

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"time"

	probing "github.com/prometheus-community/pro-bing"
	"golang.org/x/sys/unix"
)

// ErrStalled means that a missing reply proves nothing.
var ErrStalled = errors.New("this process has stalled, so it may have missed a reply")

// Series is some pings of one size.
type Series struct {
	Count, Size    int // Size includes the headers
	Every, Timeout time.Duration
	From           netip.Addr // optional
}

// Send returns the number of replies. A ping that the host's firewall or interface drops has none.
func Send(ctx context.Context, to netip.Addr, s Series) (replies int, err error) {
	// pro-bing repeats a send for ever if a prohibit route refuses it. Connecting looks up the route, and sends nothing.
	conn, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(to, 9)))
	if err != nil {
		return 0, err
	}
	_ = conn.Close()
	headers := 28
	if to.Is6() {
		headers = 48
	}
	p := probing.New(to.String())
	p.Count, p.Size, p.Interval, p.Timeout, p.RecordRtts = s.Count, s.Size-headers, s.Every, s.Timeout, false
	if s.From.IsValid() {
		p.Source = s.From.String()
	}
	p.SetLogger(probing.NoopLogger{})
	p.SetPrivileged(true)
	p.SetDoNotFragment(true)
	began := time.Now()
	err = p.RunWithContext(ctx)
	stats := p.Statistics()
	stalled := time.Since(began) > s.Timeout*5/4 || stats.PacketsSent < s.Count
	switch {
	case errors.Is(err, unix.EPERM), errors.Is(err, unix.ENOBUFS):
		err = nil
	case err == nil && stalled && stats.PacketsRecv < s.Count:
		err = ErrStalled
	}
	return stats.PacketsRecv, err
}
