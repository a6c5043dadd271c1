package identity

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"

	"quorate/cluster"
	"quorate/internal/program/memberkey"
)

// ServerName is what programs call a director that know no keys but only certificates, such as
// Prometheus: whoever asks for it gets one that has it.
const ServerName = "director.quorate"

// subject names a key, so that the issuer of a certificate is found among several.
func subject(k cluster.Key) pkix.Name { return pkix.Name{CommonName: fmt.Sprintf("quorate %x", k[:8])} }

// named is a director's certificate for those programs. It is signed by the key itself, and has
// another subject than the Authority: OpenSSL refuses one that is its own issuer unless that very
// certificate is known.
func named(own tls.Certificate) (*tls.Certificate, error) {
	k, ok := own.PrivateKey.(ed25519.PrivateKey)
	if !ok {
		return nil, errors.New("not an Ed25519 key")
	}
	by, t := memberkey.Template(), memberkey.Template()
	by.Subject = subject(memberkey.Public(k))
	t.Subject, t.DNSNames = pkix.Name{CommonName: ServerName}, []string{ServerName}
	t.KeyUsage, t.ExtKeyUsage = x509.KeyUsageDigitalSignature, []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
	der, err := x509.CreateCertificate(rand.Reader, t, by, k.Public(), k)
	if err != nil {
		return nil, err
	}
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: k}, nil
}

// Authority has such a program believe whoever holds a key: it is the certificate, in PEM, of the
// authority that signs for the key, which is the key itself. Nobody reads the signature of an
// authority that is trusted by its file, so that the private half is not needed here.
//
// It is the same each time, so that a program that reads the file anew sees that nothing has changed.
func Authority(k cluster.Key) ([]byte, error) {
	anybody := ed25519.NewKeyFromSeed(k[:])
	t := memberkey.Template()
	t.Subject = subject(k)
	t.BasicConstraintsValid, t.IsCA, t.KeyUsage = true, true, x509.KeyUsageCertSign
	der, err := x509.CreateCertificate(rand.Reader, t, t, ed25519.PublicKey(k[:]), anybody)
	if err != nil {
		return nil, err
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), nil
}

// The files by which Prometheus knows the directors: where they are (file_sd_configs), and whom it
// takes for one (ca_file).
const (
	TargetsFile = "directors.json"
	KnownFile   = "directors.pem"
)

// Directors makes these files.
func Directors(name string, ms []cluster.Member) (targets, known []byte, err error) {
	type target struct {
		Targets []string          `json:"targets"`
		Labels  map[string]string `json:"labels"`
	}
	all := []target{}
	for _, m := range ms {
		pem, err := Authority(m.Key)
		if err != nil {
			return nil, nil, err
		}
		known = append(known, pem...)
		all = append(all, target{[]string{m.Address}, map[string]string{"instance": m.Name, "cluster": name}})
	}
	targets, err = json.MarshalIndent(all, "", "  ")
	return append(targets, '\n'), known, err
}
