package browser

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"quorate/internal/base/durable"
	"quorate/internal/base/userfile"
)

// Certificates has the one that browsers get. Unless the operator has put his own into the file,
// with its key, it is made here: people must tell their browser to accept it.
type Certificates struct {
	Dir string
	// Unusable, if not nil, is told once why the file cannot be used. Browsers get a spare
	// certificate meanwhile.
	Unusable func(error)

	mu   sync.Mutex
	read time.Time // when the file was changed that cert is from
	cert *tls.Certificate
	// unsaved: the disk takes no writes, and cert is good until this process ends.
	unsaved bool
	spare   *tls.Certificate
	told    string // to Unusable
}

// File is its name in the state directory.
const File = "browser.pem"

// maker is the issuer of those that are made here, and may be replaced.
const maker = "quorate dashboard"

// Get is the certificate for a director of that name and address (IP:PORT).
func (c *Certificates) Get(name, address string) (*tls.Certificate, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	path := filepath.Join(c.Dir, File)
	st, err := os.Stat(path)
	if err == nil && c.cert != nil && st.ModTime().Equal(c.read) {
		return c.cert, nil
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if err != nil && c.unsaved {
		return c.cert, nil
	}
	host, _, _ := net.SplitHostPort(address)
	if err == nil {
		b, rerr := userfile.Setting.Read(path)
		cert, perr := tls.X509KeyPair(b, b)
		if rerr != nil || perr != nil {
			return c.instead(fmt.Errorf("%s: %w", path, cmp.Or(rerr, perr)), name, host)
		}
		c.told = ""
		if cert.Leaf.Issuer.CommonName != maker ||
			slices.ContainsFunc(cert.Leaf.IPAddresses, net.ParseIP(host).Equal) {
			c.cert, c.read = &cert, st.ModTime()
			return c.cert, nil
		}
	}
	cert, text, err := newCertificate(name, host)
	if err != nil {
		return nil, err
	}
	c.cert, c.read = cert, time.Time{}
	c.unsaved = durable.ReplaceFile(path, text) != nil
	if st, err := os.Stat(path); err == nil {
		c.read = st.ModTime()
	}
	return c.cert, nil
}

// instead returns the spare certificate. The file stays: it is the operator's.
func (c *Certificates) instead(why error, name, host string) (*tls.Certificate, error) {
	if c.Unusable != nil && c.told != why.Error() {
		c.told = why.Error()
		c.Unusable(why)
	}
	var err error
	if c.spare == nil {
		c.spare, _, err = newCertificate(name, host)
	}
	return c.spare, err
}

// newCertificate signs itself. Its key is of the kind that all browsers take. text has both,
// as PEM.
func newCertificate(name, host string) (cert *tls.Certificate, text []byte, err error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	now := time.Now()
	// CreateCertificate draws the serial number.
	t := &x509.Certificate{Subject: pkix.Name{CommonName: maker},
		NotBefore: now.AddDate(0, 0, -1), NotAfter: now.AddDate(10, 0, 0),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		DNSNames: []string{name}, IPAddresses: []net.IP{net.ParseIP(host)}}
	der, err := x509.CreateCertificate(rand.Reader, t, t, key.Public(), key)
	if err != nil {
		return nil, nil, err
	}
	priv, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, nil, err
	}
	text = append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: priv})...)
	pair, err := tls.X509KeyPair(text, text)
	if err != nil {
		return nil, nil, err
	}
	return &pair, text, nil
}
