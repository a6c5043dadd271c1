package identity

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"time"

	"quorate/api"
	"quorate/cluster"
)

// NewKey makes the key pair of a new member.
func NewKey() (ed25519.PrivateKey, error) {
	_, k, err := ed25519.GenerateKey(rand.Reader)
	return k, err
}

// PublicKey is the public half as the member list has it.
func PublicKey(k ed25519.PrivateKey) cluster.Key {
	return cluster.Key(k.Public().(ed25519.PublicKey))
}

// Certificate wraps a key in what TLS needs to carry it. Nobody reads more of it than the key, so
// it is signed by the key itself and has no end.
func Certificate(k ed25519.PrivateKey, name string) (tls.Certificate, error) {
	der, err := x509.CreateCertificate(rand.Reader, template(), template(), k.Public(), k)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("create a certificate for the key of %s: %w", name, err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: k}, nil
}

func template() *x509.Certificate {
	return &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "clusterd"}, // whoever connects sees it
		NotBefore: time.Unix(0, 0), NotAfter: time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC), // RFC 5280 4.1.2.5
	}
}

// Succeed makes the certificate of a key that takes the place of another one. It is signed with
// that one, and the certificates of both travel together: whoever knows the member by a key that it
// had before sees that this is still the same.
func Succeed(old tls.Certificate, k ed25519.PrivateKey, name string) (tls.Certificate, error) {
	parent, err := x509.ParseCertificate(old.Certificate[0])
	if err != nil {
		return tls.Certificate{}, err
	}
	der, err := x509.CreateCertificate(rand.Reader, template(), parent, k.Public(), old.PrivateKey)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("sign the next key of %s: %w", name, err)
	}
	chain := append([][]byte{der}, old.Certificate...)
	return tls.Certificate{Certificate: chain[:min(len(chain), maxKeys)], PrivateKey: k}, nil
}

// maxKeys is how many of its keys a member names. Whoever was away for longer learns the last one
// from the others.
const maxKeys = 16

// PeerKeys are the key that the other end has proved to hold, and those that were its own before.
func PeerKeys(cs tls.ConnectionState) (keys []cluster.Key) {
	for i, c := range cs.PeerCertificates[:min(len(cs.PeerCertificates), maxKeys)] {
		k, ok := c.PublicKey.(ed25519.PublicKey)
		if !ok || len(k) != len(cluster.Key{}) {
			break
		}
		if i > 0 {
			next := cs.PeerCertificates[i-1]
			if c.CheckSignature(next.SignatureAlgorithm, next.RawTBSCertificate, next.Signature) != nil {
				break
			}
		}
		keys = append(keys, cluster.Key(k))
	}
	return keys
}

// PeerKey is the key that the other end has proved to hold: the TLS 1.3 handshake is signed with it
// (RFC 8446 4.4.3).
func PeerKey(cs tls.ConnectionState) (cluster.Key, bool) {
	cs.PeerCertificates = cs.PeerCertificates[:min(len(cs.PeerCertificates), 1)]
	for _, k := range PeerKeys(cs) {
		return k, true
	}
	return cluster.Key{}, false
}

// ServerTLS asks for a key but demands none: a stranger may join, and a removed member may learn
// that it is removed.
func ServerTLS(own tls.Certificate) *tls.Config {
	return &tls.Config{
		MinVersion:   tls.VersionTLS13,
		NextProtos:   []string{ProtoRaft, ProtoFlows, ProtoStream, ProtoHTTP},
		Certificates: []tls.Certificate{own},
		GetCertificate: func(h *tls.ClientHelloInfo) (*tls.Certificate, error) {
			if h.ServerName == ServerName {
				return named(own)
			}
			return nil, nil // the usual one
		},
		ClientAuth:             tls.RequestClientCert,
		SessionTicketsDisabled: true, // a ticket would outlive the key's place in the member list
	}
}

// ClientTLS shows the own key and accepts one key of the server, or what has taken its place.
func ClientTLS(own tls.Certificate, want cluster.Key, proto string, mismatch func() error) *tls.Config {
	return &tls.Config{
		MinVersion:         tls.VersionTLS13,
		NextProtos:         []string{proto},
		Certificates:       []tls.Certificate{own},
		InsecureSkipVerify: true, // the key is all that counts; VerifyConnection compares it
		VerifyConnection: func(cs tls.ConnectionState) error {
			if isLegacy(cs) {
				return errors.New("the host " + api.NotUpgraded)
			}
			if want == (cluster.Key{}) || !slices.Contains(PeerKeys(cs), want) {
				return mismatch()
			}
			return nil
		},
	}
}

// isLegacy reports whether the peer's certificate looks like one of release 506b534. It only
// chooses the words of a refusal.
func isLegacy(cs tls.ConnectionState) bool {
	return len(cs.PeerCertificates) > 0 && cs.PeerCertificates[0].PublicKeyAlgorithm == x509.ECDSA &&
		slices.Equal(cs.PeerCertificates[0].Subject.Organization, []string{"quorate"})
}

func encodeKey(k ed25519.PrivateKey) ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(k)
	if err != nil {
		return nil, err
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), nil
}

func parseKey(p []byte) (ed25519.PrivateKey, error) {
	b, _ := pem.Decode(p)
	if b == nil || b.Type != "PRIVATE KEY" {
		return nil, errors.New("not a PEM private key")
	}
	k, err := x509.ParsePKCS8PrivateKey(b.Bytes)
	if err != nil {
		return nil, err
	}
	ed, ok := k.(ed25519.PrivateKey)
	if !ok {
		return nil, fmt.Errorf("want an Ed25519 key, got %T", k)
	}
	return ed, nil
}

// Protocols that share a member's port, told apart by ALPN.
const (
	ProtoRaft   = "quorate-raft/1"
	ProtoFlows  = "quorate-flows/1" // the raft group that shares connections
	ProtoStream = "quorate-stream/1"
	ProtoHTTP   = "http/1.1"
)
