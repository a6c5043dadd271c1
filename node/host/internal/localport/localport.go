package localport

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"net"
	"net/netip"
	"time"

	"quorate/internal/rules/pathcheck"
	"quorate/node/host/internal/conntable"
	"quorate/node/host/rtnetlink"
)

const timeout = time.Second

// dial connects to the program that would serve a port. listening are the host's TCP listeners. A program that is
// bound to a VIP cannot be reached while the host lacks that VIP.
func dial(ctx context.Context, service netip.AddrPort, listening []netip.AddrPort) (conn net.Conn, connected bool) {
	to, found := localEnd(service, listening)
	if !found {
		return nil, false
	}
	conn, err := (&net.Dialer{Timeout: timeout}).DialContext(ctx, "tcp", to.String())
	return conn, err == nil
}

// IsHung reports whether a program leaves a new connection in its accept queue.
func IsHung(ctx context.Context, service netip.AddrPort, listening []netip.AddrPort) bool {
	conn, connected := dial(ctx, service, listening)
	if !connected {
		return false
	}
	defer func() { _ = conn.Close() }()
	for end := time.Now().Add(timeout); conntable.IsQueued(service); time.Sleep(timeout / 50) {
		if time.Now().After(end) {
			return true
		}
	}
	return false
}

// Certificate makes a TLS handshake with the program that would serve a port.
func Certificate(ctx context.Context, p pathcheck.TLSPort, listening []netip.AddrPort) (c pathcheck.Certificate, found bool) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	conn, connected := dial(ctx, p.Service, listening)
	if !connected {
		return c, false
	}
	defer func() { _ = conn.Close() }()
	c.Service = p.Service
	keep := func(s tls.ConnectionState) error { // it also runs if the program then asks for a client's certificate
		if len(s.PeerCertificates) == 0 {
			return errors.New("no certificate")
		}
		leaf := s.PeerCertificates[0]
		digest := sha256.Sum256(leaf.Raw)
		c.Digest, c.Expiry = hex.EncodeToString(digest[:16]), leaf.NotAfter.UTC().Format("2006-01-02 15:04 UTC")
		c.From, c.Until = time.Until(leaf.NotBefore), time.Until(leaf.NotAfter)
		return nil
	}
	//nolint:gosec // no data is sent, and an invalid certificate is what this looks for
	_ = tls.Client(conn, &tls.Config{ServerName: p.Name, InsecureSkipVerify: true, VerifyConnection: keep}).HandshakeContext(ctx)
	return c, true
}

// localEnd returns the address at which this host reaches the listener of a service. It never leads to another host.
func localEnd(service netip.AddrPort, listening []netip.AddrPort) (to netip.AddrPort, found bool) {
	loopback := netip.AddrFrom4([4]byte{127, 0, 0, 1})
	if service.Addr().Is6() {
		loopback = netip.IPv6Loopback()
	}
	for _, l := range listening {
		switch {
		case l == service:
			return service, rtnetlink.IsLocal(service.Addr())
		case l.Port() == service.Port() && l.Addr().IsUnspecified():
			to, found = netip.AddrPortFrom(loopback, l.Port()), true
		}
	}
	return to, found
}
