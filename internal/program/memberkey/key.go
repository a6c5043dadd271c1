package memberkey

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

// New generates a key pair.
func New() (ed25519.PrivateKey, error) {
	_, k, err := ed25519.GenerateKey(rand.Reader)
	return k, err
}

// Public returns the public key in the form that the member list stores.
func Public(k ed25519.PrivateKey) cluster.Key {
	return cluster.Key(k.Public().(ed25519.PublicKey))
}

// Certificate wraps a key for TLS. Peers read only the key, so the certificate is self-signed and
// never expires.
func Certificate(k ed25519.PrivateKey, name string) (tls.Certificate, error) {
	der, err := x509.CreateCertificate(rand.Reader, Template(), Template(), k.Public(), k)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("cannot create a certificate for the key of %s: %w", name, err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: k}, nil
}

// Template returns the fields that all certificates share.
func Template() *x509.Certificate {
	return &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "clusterd"}, // visible to any client
		NotBefore: time.Unix(0, 0), NotAfter: time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC), // RFC 5280 4.1.2.5
	}
}

// Succeed creates the certificate chain of a key that replaces old. The old key signs the new one,
// so a peer that knows the member by an earlier key still recognizes it.
func Succeed(old tls.Certificate, k ed25519.PrivateKey, name string) (tls.Certificate, error) {
	parent, err := x509.ParseCertificate(old.Certificate[0])
	if err != nil {
		return tls.Certificate{}, err
	}
	der, err := x509.CreateCertificate(rand.Reader, Template(), parent, k.Public(), old.PrivateKey)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("cannot sign the new key of %s: %w", name, err)
	}
	chain := append([][]byte{der}, old.Certificate...)
	return tls.Certificate{Certificate: chain[:min(len(chain), maxKeys)], PrivateKey: k}, nil
}

// maxKeys limits the length of a chain. A peer that missed more rotations learns the current key
// from other members.
const maxKeys = 16

// PeerKeys returns the key that the peer proved it holds, followed by its earlier keys.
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

// PeerKey returns the key that signed the TLS 1.3 handshake (RFC 8446, section 4.4.3).
func PeerKey(cs tls.ConnectionState) (cluster.Key, bool) {
	cs.PeerCertificates = cs.PeerCertificates[:min(len(cs.PeerCertificates), 1)]
	for _, k := range PeerKeys(cs) {
		return k, true
	}
	return cluster.Key{}, false
}

// ClientTLS presents own, and accepts only a server that holds want or a successor of want.
func ClientTLS(own tls.Certificate, want cluster.Key, proto string, mismatch func() error) *tls.Config {
	return &tls.Config{
		MinVersion:         tls.VersionTLS13,
		NextProtos:         []string{proto},
		Certificates:       []tls.Certificate{own},
		InsecureSkipVerify: true, // VerifyConnection checks the key instead
		VerifyConnection: func(cs tls.ConnectionState) error {
			if isLegacy(cs) {
				return api.ErrNotUpgraded
			}
			if want == (cluster.Key{}) || !slices.Contains(PeerKeys(cs), want) {
				return mismatch()
			}
			return nil
		},
	}
}

// isLegacy reports whether the peer's certificate looks like one of release 506b534. It only
// selects the error message.
func isLegacy(cs tls.ConnectionState) bool {
	return len(cs.PeerCertificates) > 0 && cs.PeerCertificates[0].PublicKeyAlgorithm == x509.ECDSA &&
		slices.Equal(cs.PeerCertificates[0].Subject.Organization, []string{"quorate"})
}

// Encode returns a private key in PEM format.
func Encode(k ed25519.PrivateKey) ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(k)
	if err != nil {
		return nil, err
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), nil
}

// Parse reads the first PEM block, which must be an Ed25519 private key.
func Parse(p []byte) (ed25519.PrivateKey, error) {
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

// ProtoHTTP is the ALPN name of the API on the cluster port.
const ProtoHTTP = "http/1.1"
