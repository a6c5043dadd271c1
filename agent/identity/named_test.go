package identity

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"testing"

	"quorate/cluster"
	"quorate/internal/program/memberkey"
)

// TestNamed: a program that checks certificates as usual takes those directors whose keys it knows,
// and nobody else; a director's own clients get the certificate that they know.
func TestNamed(t *testing.T) {
	var certs []tls.Certificate
	var keys []cluster.Key
	for range 3 {
		k, err := memberkey.New()
		if err != nil {
			t.Fatal(err)
		}
		cert, err := memberkey.Certificate(k, "d")
		if err != nil {
			t.Fatal(err)
		}
		certs, keys = append(certs, cert), append(keys, memberkey.Public(k))
	}
	known := x509.NewCertPool()
	for _, k := range keys[:2] {
		pem, err := Authority(k)
		if err != nil || !known.AppendCertsFromPEM(pem) {
			t.Fatalf("%s %v", pem, err)
		}
	}
	for i, own := range certs {
		for _, name := range []string{ServerName, "another.name"} {
			cfg := &tls.Config{RootCAs: known, ServerName: name, NextProtos: []string{"h2", "http/1.1"}}
			cs, err := shake(t, ServerTLS(own), cfg)
			if good := i < 2 && name == ServerName; (err == nil) != good {
				t.Errorf("director %d as %s: %v", i, name, err)
			} else if good && cs.NegotiatedProtocol != ProtoHTTP {
				t.Errorf("speaks %q", cs.NegotiatedProtocol)
			} else if good && cs.PeerCertificates[0].Issuer.String() == cs.PeerCertificates[0].Subject.String() {
				t.Error("OpenSSL, and so curl, would refuse a certificate that is its own issuer")
			}
		}
		cs, err := shake(t, ServerTLS(own),
			memberkey.ClientTLS(own, keys[i], ProtoHTTP, func() error { return net.ErrClosed }))
		if err != nil || string(cs.PeerCertificates[0].Raw) != string(own.Certificate[0]) {
			t.Errorf("director %d for a director: %v", i, err)
		}
	}
}

func shake(t *testing.T, server, client *tls.Config) (tls.ConnectionState, error) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() {
		c, err := l.Accept()
		if err != nil {
			return
		}
		defer c.Close()
		_ = tls.Server(c, server).HandshakeContext(t.Context())
	}()
	conn, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	c := tls.Client(conn, client)
	err = c.HandshakeContext(t.Context())
	return c.ConnectionState(), err
}
