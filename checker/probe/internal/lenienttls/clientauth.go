package lenienttls

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"slices"

	"golang.org/x/crypto/cryptobyte"
)

// signer is the client's key with the signature scheme that was chosen for it.
type signer struct {
	key    crypto.Signer
	scheme tls.SignatureScheme // not sent before TLS 1.2
	opts   crypto.SignerOpts
}

// chooseSigner returns nil if the server accepts no signature that the key can make.
func chooseSigner(key crypto.Signer, version uint16, accepted cryptobyte.String) *signer {
	var candidates []signer
	switch public := key.Public().(type) {
	case *rsa.PublicKey:
		if version < tls.VersionTLS12 {
			return &signer{key: key, opts: crypto.MD5SHA1}
		}
		candidates = []signer{
			{key, tls.PSSWithSHA256, &rsa.PSSOptions{SaltLength: rsa.PSSSaltLengthEqualsHash, Hash: crypto.SHA256}}}
		if version == tls.VersionTLS12 {
			candidates = append(candidates, signer{key, tls.PKCS1WithSHA256, crypto.SHA256},
				signer{key, tls.PKCS1WithSHA1, crypto.SHA1})
		}
	case *ecdsa.PublicKey:
		if version < tls.VersionTLS12 {
			return &signer{key: key, opts: crypto.SHA1}
		}
		switch public.Params().BitSize {
		case 384:
			candidates = []signer{{key, tls.ECDSAWithP384AndSHA384, crypto.SHA384}}
		case 521:
			candidates = []signer{{key, tls.ECDSAWithP521AndSHA512, crypto.SHA512}}
		}
		candidates = append(candidates, signer{key, tls.ECDSAWithP256AndSHA256, crypto.SHA256})
	case ed25519.PublicKey:
		candidates = []signer{{key, tls.Ed25519, crypto.Hash(0)}}
	}
	for _, c := range candidates {
		list := accepted
		for scheme := uint16(0); list.ReadUint16(&scheme); {
			if scheme == uint16(c.scheme) {
				return &c
			}
		}
	}
	return nil
}

// sendCertificate answers a CertificateRequest. If it has no suitable certificate, it sends none and returns nil.
func (h *handshakeState) sendCertificate(schemes cryptobyte.String) (*signer, error) {
	cert, err := h.config.Certificate()
	if err != nil {
		return nil, err
	}
	var s *signer
	if key, ok := cert.PrivateKey.(crypto.Signer); ok {
		s = chooseSigner(key, h.version, schemes)
	}
	var context, extensions, chain []byte
	if h.version == tls.VersionTLS13 {
		context, extensions = vector(1), vector(2)
	}
	if s != nil {
		for _, der := range cert.Certificate {
			chain = slices.Concat(chain, vector(3, der), extensions)
		}
	}
	h.send(typeCertificate, append(context, vector(3, chain)...))
	return s, nil
}

func (h *handshakeState) sendCertificateVerify(s *signer, content []byte) error {
	if s == nil {
		return nil
	}
	if hash := s.opts.HashFunc(); hash != 0 {
		content = digest(hash, content)
	}
	signature, err := s.key.Sign(rand.Reader, content, s.opts)
	if err != nil {
		return err
	}
	body := vector(2, signature)
	if h.version >= tls.VersionTLS12 {
		body = append(uint16s(uint16(s.scheme)), body...)
	}
	h.send(typeCertificateVerify, body)
	return nil
}
