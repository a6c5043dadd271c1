package etcdtest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"time"
)

// clientName is that of the client certificate: etcd takes it for the name of a user.
const clientName = "quorate"

// longLife is far from any warning about expiry.
const longLife = 2 * 365 * 24 * time.Hour

// authority issues the certificates of one Cluster.
type authority struct {
	dir, host string
	cert      *x509.Certificate
	key       *ecdsa.PrivateKey
}

// NewCA replaces the CA, the servers' certificate, and Cert and Key. Running members must be restarted.
func (c *Cluster) NewCA() {
	c.t.Helper()
	c.ca.cert = nil
	end := time.Now().Add(longLife)
	c.CA, _ = c.issue("ca", end)
	cert, key := c.issue("server", end)
	c.Cert, c.Key = c.ClientCertificate(end)
	for name, text := range map[string]string{"ca.pem": c.CA, "server.pem": cert, "server.key": key} {
		if err := os.WriteFile(filepath.Join(c.ca.dir, name), []byte(text), 0o600); err != nil {
			c.t.Fatal(err)
		}
	}
}

// ClientCertificate issues another certificate for User, as PEM. The cluster must have Auth.
func (c *Cluster) ClientCertificate(notAfter time.Time) (cert, key string) {
	c.t.Helper()
	return c.issue(clientName, notAfter)
}

// issue signs a certificate. If there is no CA yet, the new certificate becomes it.
func (c *Cluster) issue(name string, notAfter time.Time) (certPEM, keyPEM string) {
	c.t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		c.t.Fatal(err)
	}
	cert := &x509.Certificate{Subject: pkix.Name{CommonName: name},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: notAfter,
		IsCA: c.ca.cert == nil, BasicConstraintsValid: true, IPAddresses: []net.IP{net.ParseIP(c.ca.host)},
		KeyUsage:    x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}}
	if cert.IsCA {
		c.ca.cert, c.ca.key = cert, key
	}
	der, err := x509.CreateCertificate(rand.Reader, cert, c.ca.cert, &key.PublicKey, c.ca.key)
	if err != nil {
		c.t.Fatal(err)
	}
	kder, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		c.t.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})),
		string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: kder}))
}

func (c *Cluster) clientTLS() *tls.Config {
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM([]byte(c.CA))
	pair, err := tls.X509KeyPair([]byte(c.Cert), []byte(c.Key))
	if err != nil {
		c.t.Fatal(err)
	}
	return &tls.Config{RootCAs: pool, Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12}
}
