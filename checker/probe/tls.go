package probe

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"quorate/checker/probe/internal/lenienttls"
	"quorate/config"
)

// An SSL_GET does not verify the server's certificate, and neither does keepalived. The service's clients do that.
// An expired certificate is no reason to send everybody to the remaining servers, which have the same one.
//
// Everything that is relaxed here applies to one connection. Do not use GODEBUG settings instead: they would also
// apply to the cluster port, the API, mail and webhooks.

// classicalGroups keep the ClientHello within one packet. Some servers hang on the larger post-quantum one.
// crypto/tls ignores the order of this list and prefers P-384, which costs a server five times as much. So only
// lenienttls offers the larger curves.
var classicalGroups = []tls.CurveID{tls.X25519, tls.CurveP256}

// handshaker starts TLS on a connection.
type handshaker func(net.Conn) (io.ReadWriteCloser, error)

// tlsDialer makes the connections for one request. They share one totalTime.
type tlsDialer struct {
	check *config.Check
	end   time.Time // set by the first connection
}

// connect tries crypto/tls first. If the handshake fails although the server responds, it connects again with
// lenienttls, and last with post-quantum key exchange.
func (d *tlsDialer) connect(ctx context.Context, u *config.URL) (io.ReadWriter, func(), error) {
	c := d.check
	conn, hangUp, err := d.handshake(ctx, standardTLS(c, u, classicalGroups))
	if worthRetrying(err) {
		conn, hangUp, err = d.handshake(ctx, lenientTLS(c, u))
	}
	if !noCommonParameters(err) {
		return conn, hangUp, err
	}
	if conn, hangUp, again := d.handshake(ctx, standardTLS(c, u, nil)); again == nil {
		return conn, hangUp, nil
	}
	return nil, nil, fmt.Errorf("%w. Either the server requires a client certificate, or it supports none "+
		"of the ciphers or key exchange groups that this check offers. The check needs ECDHE (X25519 or "+
		"P-256) with AES or ChaCha20", err)
}

func serverName(c *config.Check, u *config.URL) string {
	if h := c.HTTP; h.SNI.V || h.SNIName.Set {
		return cmp.Or(h.SNIName.V, virtualHost(c, u))
	}
	return ""
}

func lenientTLS(c *config.Check, u *config.URL) handshaker {
	return func(conn net.Conn) (io.ReadWriteCloser, error) {
		return lenienttls.Client(conn, lenienttls.Config{ServerName: serverName(c, u),
			Certificate: func() (*tls.Certificate, error) { return presentCertificate(c.HTTP.TLS) }})
	}
}

func standardTLS(c *config.Check, u *config.URL, groups []tls.CurveID) handshaker {
	config := &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS10, ServerName: serverName(c, u),
		CurvePreferences: groups,
		// crypto/tls has no other limit, and each renegotiation may use the client's key. lenienttls allows a few more.
		Renegotiation: tls.RenegotiateOnceAsClient,
		// OpenSSL sends its certificate even if the server does not list the issuer.
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return presentCertificate(c.HTTP.TLS)
		}}
	for _, s := range slices.Concat(tls.CipherSuites(), tls.InsecureCipherSuites()) {
		config.CipherSuites = append(config.CipherSuites, s.ID)
	}
	return func(conn net.Conn) (io.ReadWriteCloser, error) {
		t := tls.Client(conn, config)
		return t, t.Handshake()
	}
}

// handshakeError is a failure after the TCP connection was established.
type handshakeError struct{ cause error }

func (e handshakeError) Error() string { return "TLS: " + strings.TrimPrefix(e.cause.Error(), "tls: ") }
func (e handshakeError) Unwrap() error { return e.cause }

func (d *tlsDialer) handshake(ctx context.Context, start handshaker) (io.ReadWriter, func(), error) {
	c := d.check
	raw, hangUp, err := dialSteady(ctx, c)
	if err != nil {
		return nil, nil, err
	}
	if d.end.IsZero() {
		d.end = raw.end
	}
	raw.end = d.end
	conn, err := start(raw)
	if err != nil {
		if tcp, ok := raw.Conn.(*net.TCPConn); ok && c.Bind != nil && c.Bind.Port.V != 0 {
			_ = tcp.SetLinger(0) // frees bind_port for the next handshake
		}
		hangUp()
		return nil, nil, handshakeError{err}
	}
	return conn, func() {
		_ = conn.Close() // sends close_notify
		hangUp()
	}, nil
}

// worthRetrying reports whether lenienttls may succeed where crypto/tls has failed. That includes a closed connection,
// which is how some servers reject a ClientHello. A server that hangs must be detected as early as with keepalived.
func worthRetrying(err error) bool {
	var netErr net.Error
	switch {
	case !errors.As(err, &handshakeError{}), errors.As(err, &tls.RecordHeaderError{}), errors.As(err, new(limitError)),
		errors.As(err, new(*sslError)), errors.As(err, &netErr) && netErr.Timeout():
		return false
	}
	return true
}

// rejectedAfterHandshake reports whether crypto/tls aborted an established connection. It does so if a server starts
// to renegotiate and responds without waiting for the result, or renegotiates twice.
func rejectedAfterHandshake(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "local error" && !errors.As(err, &handshakeError{})
}

func noCommonParameters(err error) bool {
	const handshakeFailure, insufficientSecurity = 40, 71
	return errors.Is(err, tls.AlertError(handshakeFailure)) || errors.Is(err, tls.AlertError(insufficientSecurity))
}
