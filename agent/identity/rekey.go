package identity

import (
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"quorate/cluster"
	"quorate/internal/base/durable"
	"quorate/internal/program/memberkey"
)

// Blocks of node.key beside the key itself, of a director that has had another one.
const (
	pemCertificate = "CERTIFICATE"        // of each key, signed with the one before: see memberkey.Succeed
	pemFormer      = "FORMER PRIVATE KEY" // until Forget
)

// keyName is the file of the state directory that holds the key.
const keyName = "node.key"

// Rekey gives a director another key, which is on the disk when this returns: a crash leaves either
// the old one or the new one. The new one is good at once, since its certificate names the old one.
func (id *Identity) Rekey() (*Identity, error) {
	next := *id
	var err error
	if next.Key, err = memberkey.New(); err != nil {
		return nil, err
	}
	next.Former = append(slices.Clone(id.Former), id.Key)
	if next.Cert, err = memberkey.Succeed(id.Cert, next.Key, id.Name); err != nil {
		return nil, err
	}
	return &next, next.saveKey()
}

// Forget deletes the keys from before. Older versions have put the key into node.json as well.
func (id *Identity) Forget() (*Identity, error) {
	next := *id
	next.Former = nil
	return &next, errors.Join(next.saveKey(), next.Save())
}

func (id *Identity) saveKey() error {
	b, err := id.keyFile()
	if err != nil {
		return err
	}
	return durable.ReplaceFile(filepath.Join(id.Dir, keyName), b)
}

func (id *Identity) keyFile() ([]byte, error) {
	b, err := memberkey.Encode(id.Key)
	if len(id.Cert.Certificate) > 1 {
		for _, c := range id.Cert.Certificate {
			b = append(b, pem.EncodeToMemory(&pem.Block{Type: pemCertificate, Bytes: c})...)
		}
	}
	for _, k := range id.Former {
		der, ferr := x509.MarshalPKCS8PrivateKey(k)
		err = errors.Join(err, ferr)
		b = append(b, pem.EncodeToMemory(&pem.Block{Type: pemFormer, Bytes: der})...)
	}
	return b, err
}

func (id *Identity) readKeyFile(b []byte) (err error) {
	if id.Key, err = memberkey.Parse(b); err != nil {
		return err
	}
	id.Cert = tls.Certificate{PrivateKey: id.Key}
	for block, rest := pem.Decode(b); block != nil; block, rest = pem.Decode(rest) {
		switch block.Type {
		case pemCertificate:
			id.Cert.Certificate = append(id.Cert.Certificate, block.Bytes)
		case pemFormer:
			k, err := x509.ParsePKCS8PrivateKey(block.Bytes)
			ed, ok := k.(ed25519.PrivateKey)
			if err != nil || !ok {
				return fmt.Errorf("cannot read a previous key: %w", err)
			}
			id.Former = append(id.Former, ed)
		}
	}
	return nil
}

// has says whether a key is the director's, or was.
func (id *Identity) has(k cluster.Key) bool {
	if k == memberkey.Public(id.Key) {
		return true
	}
	var shown tls.ConnectionState
	for _, der := range id.Cert.Certificate {
		if c, err := x509.ParseCertificate(der); err == nil {
			shown.PeerCertificates = append(shown.PeerCertificates, c)
		}
	}
	return slices.Contains(memberkey.PeerKeys(shown), k)
}
