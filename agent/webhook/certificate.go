package webhook

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/http"

	"quorate/config"
	"quorate/node/host/notify"
)

// ServerCertificates returns what the receiver of a webhook presents, unverified. It takes the same way as [Send],
// but ends the TLS handshake, so it sends no request. h must come from [Open]. Without TLS, the result is empty.
func ServerCertificates(ctx context.Context, h config.Webhook, p *notify.Policy) ([]*x509.Certificate, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodHead, h.URL, nil)
	if err != nil {
		return nil, errors.New("invalid URL")
	}
	if req.URL.Scheme != "https" {
		return nil, nil
	}
	c, err := client(req, p)
	if err != nil {
		return nil, err
	}
	transport, ok := c.Transport.(*http.Transport)
	if !ok {
		return nil, errors.ErrUnsupported
	}
	transport.TLSClientConfig = &tls.Config{InsecureSkipVerify: true,
		VerifyConnection: func(s tls.ConnectionState) error { return presented(s.PeerCertificates) }}
	res, err := transport.RoundTrip(req)
	if err == nil {
		return nil, res.Body.Close()
	}
	var chain presented
	if errors.As(err, &chain) {
		return chain, nil
	}
	return nil, err
}

// presented ends a handshake, and carries the server's certificates out of it.
type presented []*x509.Certificate

func (presented) Error() string { return "the handshake was ended after reading the certificate" }
