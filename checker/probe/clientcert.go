package probe

import (
	"bytes"
	"crypto"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/youmark/pkcs8"

	"quorate/config"
	"quorate/internal/base/textfile"
)

// Codes of the findings of [JudgeSSL].
const (
	CodeNoSSLFile  = "ssl-file-missing" // a file cannot be read on this host
	CodeBadSSLFile = "bad-ssl-file"     // a file, or the password, cannot be used on any host
)

const (
	maxPEMFile = 4 << 20
	maxChain   = 10 // certificates, when the chain is completed from the ca file
)

// sslError is a problem with one line of the SSL block.
type sslError struct {
	code, keyword string
	pos           config.Pos
	message, hint string
}

func (e *sslError) Error() string { return e.message + "; " + e.hint }

// JudgeSSL reports why the client certificate of an SSL block cannot be used on this host.
func JudgeSSL(f *config.TLSFiles) config.Diagnostics {
	var e *sslError
	if _, err := clientCertificate(f); !errors.As(err, &e) {
		return nil
	}
	d := config.Diagnostic{Severity: config.Error, Code: e.code, Pos: e.pos, Keyword: e.keyword, Message: e.message,
		Hint: e.hint}
	if e.code == CodeNoSSLFile { // it may be installed later, and checks read it when they need it
		d.Severity = config.Warning
	}
	return config.Diagnostics{d}
}

// loadedCertificate is a certificate with the hash of everything that it was made from.
type loadedCertificate struct {
	source [sha256.Size]byte
	cert   *tls.Certificate
	err    error
}

// lastCertificate saves decrypting the key for every check, which is slow by design.
var lastCertificate atomic.Pointer[loadedCertificate]

// clientCertificate reads the files every time, so that a renewed certificate needs no reload. Without both a
// certificate and a key, it returns an empty chain.
func clientCertificate(f *config.TLSFiles) (*tls.Certificate, error) {
	if f == nil || f.Certificate.V == "" || f.Key.V == "" {
		return &tls.Certificate{}, nil
	}
	chain, err := readPEM("certificate", f.Certificate)
	if err != nil {
		return nil, err
	}
	key, err := readPEM("key", f.Key)
	if err != nil {
		return nil, err
	}
	var authorities []byte
	if f.CA.V != "" {
		authorities, _ = readPEM("ca", f.CA) // most servers do not need the chain
	}
	source := sha256.Sum256(slices.Concat(fmt.Appendf(nil, "%#v %d %d", *f, len(chain), len(key)), chain, key,
		authorities))
	last := lastCertificate.Load()
	if last == nil || last.source != source {
		last = &loadedCertificate{source: source}
		last.cert, last.err = parseCertificate(f, chain, key, authorities)
		lastCertificate.Store(last)
	}
	return last.cert, last.err
}

// presentation records that a server has requested the client certificate.
type presentation struct {
	file string
	cert *tls.Certificate
	at   time.Time
}

var lastPresented atomic.Pointer[presentation]

// presentCertificate is clientCertificate for a server that has requested it.
func presentCertificate(f *config.TLSFiles) (*tls.Certificate, error) {
	cert, err := clientCertificate(f)
	if err != nil {
		return nil, err
	}
	if len(cert.Certificate) > 0 {
		lastPresented.Store(&presentation{f.Certificate.V, cert, time.Now()})
	}
	return cert, nil
}

// PresentedCertificate returns the certificate from f that a check of this process has last sent to a server, or
// nil if no server has requested it for an hour. f may be nil.
func PresentedCertificate(f *config.TLSFiles) *tls.Certificate {
	last := lastPresented.Load()
	if f == nil || last == nil || last.file != f.Certificate.V || time.Since(last.at) > time.Hour {
		return nil
	}
	return last.cert
}

func readPEM(keyword string, path config.Value[string]) ([]byte, error) {
	data, err := readRegular(path.V)
	if err != nil {
		return nil, &sslError{CodeNoSSLFile, keyword, path.Pos, fmt.Sprintf("cannot read the SSL %s: %v", keyword, err),
			"install the file on every director"}
	}
	return []byte(textfile.Text(data)), nil
}

func readRegular(path string) ([]byte, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	if st, err := f.Stat(); err != nil || !st.Mode().IsRegular() || st.Size() > maxPEMFile {
		return nil, fmt.Errorf("%s must be a regular file no larger than %d MiB", path, maxPEMFile>>20)
	}
	return io.ReadAll(io.LimitReader(f, maxPEMFile))
}

// pemBlocks returns the blocks whose type ends with kind.
func pemBlocks(data []byte, kind string) (blocks []*pem.Block) {
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		if strings.HasSuffix(block.Type, kind) {
			blocks = append(blocks, block)
		}
	}
	return blocks
}

func parseCertificate(f *config.TLSFiles, chain, key, authorities []byte) (*tls.Certificate, error) {
	cert := &tls.Certificate{}
	for _, block := range pemBlocks(chain, "CERTIFICATE") {
		cert.Certificate = append(cert.Certificate, block.Bytes)
	}
	if len(cert.Certificate) == 0 {
		return nil, &sslError{CodeBadSSLFile, "certificate", f.Certificate.Pos,
			f.Certificate.V + " contains no PEM certificate", "convert it with openssl x509 -outform PEM"}
	}
	signer, err := parseKey(f, key)
	if err != nil {
		return nil, err
	}
	cert.PrivateKey = signer
	// A certificate that crypto/x509 rejects is sent as it is, and the server decides.
	if leaf, err := x509.ParseCertificate(cert.Certificate[0]); err == nil {
		if public, ok := leaf.PublicKey.(interface{ Equal(crypto.PublicKey) bool }); ok && !public.Equal(signer.Public()) {
			return nil, &sslError{CodeBadSSLFile, "key", f.Key.Pos,
				fmt.Sprintf("the key in %s does not belong to the certificate in %s", f.Key.V, f.Certificate.V),
				"set \"key\" to the private key of this certificate"}
		}
		if len(cert.Certificate) == 1 {
			cert.Certificate = append(cert.Certificate, issuers(leaf, authorities)...)
		}
	}
	return cert, nil
}

// issuers completes the chain of a certificate from the ca file, as OpenSSL does.
func issuers(cert *x509.Certificate, authorities []byte) (chain [][]byte) {
	var known []*x509.Certificate
	for _, block := range pemBlocks(authorities, "CERTIFICATE") {
		if ca, err := x509.ParseCertificate(block.Bytes); err == nil {
			known = append(known, ca)
		}
	}
	for len(chain) < maxChain && !bytes.Equal(cert.RawIssuer, cert.RawSubject) {
		i := slices.IndexFunc(known, func(ca *x509.Certificate) bool {
			return bytes.Equal(ca.RawSubject, cert.RawIssuer) && (len(cert.AuthorityKeyId) == 0 ||
				len(ca.SubjectKeyId) == 0 || bytes.Equal(ca.SubjectKeyId, cert.AuthorityKeyId))
		})
		if i < 0 {
			break
		}
		cert = known[i]
		chain = append(chain, cert.Raw)
	}
	return chain
}

func parseKey(f *config.TLSFiles, data []byte) (crypto.Signer, error) {
	bad := func(hint, format string, args ...any) error {
		return &sslError{CodeBadSSLFile, "key", f.Key.Pos, fmt.Sprintf(format, args...), hint}
	}
	blocks := pemBlocks(data, "PRIVATE KEY")
	if len(blocks) == 0 {
		return nil, bad("convert it with openssl pkey -outform PEM", "%s contains no PEM private key", f.Key.V)
	}
	block := blocks[0]
	if block.Type != "ENCRYPTED PRIVATE KEY" && block.Headers["DEK-Info"] == "" {
		if key := plainKey(block.Bytes); key != nil {
			return key, nil
		}
		return nil, bad("use an RSA, ECDSA or Ed25519 key", "the key in %s is damaged or of an unsupported type", f.Key.V)
	}
	if f.Password.V == "" {
		return nil, bad("add to the SSL block: password PASSWORD", "the key in %s is encrypted", f.Key.V)
	}
	key, err := decryptKey(block, []byte(f.Password.V))
	switch {
	case errors.Is(err, x509.IncorrectPasswordError):
		return nil, &sslError{CodeBadSSLFile, "password", f.Password.Pos,
			"the password does not decrypt the key in " + f.Key.V,
			"correct the password; test it with openssl pkey -noout -in " + shellescape.Quote(f.Key.V)}
	case err != nil:
		return nil, bad("encrypt it again with openssl pkey -aes256 -in "+shellescape.Quote(f.Key.V)+
			" -out NEW", "cannot decrypt the key in %s: %v", f.Key.V, err)
	}
	return key, nil
}

// plainKey returns nil if der is not a PKCS #8, PKCS #1 or SEC 1 key.
func plainKey(der []byte) crypto.Signer {
	if key, err := x509.ParsePKCS8PrivateKey(der); err == nil {
		signer, _ := key.(crypto.Signer)
		return signer
	}
	if key, err := x509.ParsePKCS1PrivateKey(der); err == nil {
		return key
	}
	if key, err := x509.ParseECPrivateKey(der); err == nil {
		return key
	}
	return nil
}

// decryptKey decrypts PKCS #8 (RFC 8018, PBES2) or OpenSSL's traditional format (RFC 1423). Neither is authenticated,
// so a wrong password shows as a result that is not a key.
func decryptKey(block *pem.Block, password []byte) (signer crypto.Signer, err error) {
	defer func() {
		if recover() != nil { // package pkcs8 passes unchecked lengths to crypto/cipher
			signer, err = nil, errors.New("the file is damaged")
		}
	}()
	if block.Type == "ENCRYPTED PRIVATE KEY" {
		key, _, err := pkcs8.ParsePrivateKey(block.Bytes, password)
		if err != nil && !strings.Contains(err.Error(), "incorrect password") {
			return nil, err
		}
		signer, _ = key.(crypto.Signer)
	} else {
		der, err := x509.DecryptPEMBlock(block, password) //nolint:staticcheck // weak, but keepalived reads such keys
		if err != nil {
			return nil, err
		}
		signer = plainKey(der)
	}
	if signer == nil {
		return nil, x509.IncorrectPasswordError
	}
	return signer, nil
}
