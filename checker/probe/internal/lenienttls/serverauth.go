package lenienttls

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"math/big"

	"golang.org/x/crypto/cryptobyte"
	"golang.org/x/crypto/cryptobyte/asn1"
)

// minVerifiedBits is the size of the shortest key that crypto/rsa accepts.
const minVerifiedBits = 1024

var errSignature = errors.New("the server's signature does not match its certificate; " +
	"install the key that the certificate was issued for")

// schemeHashes maps the first byte of a signature scheme, or for RSA-PSS the second, to the hash.
var schemeHashes = map[uint16]crypto.Hash{0x0200: crypto.SHA1, 0x0300: crypto.SHA224, 0x0400: crypto.SHA256,
	0x0500: crypto.SHA384, 0x0600: crypto.SHA512, 0x04: crypto.SHA256, 0x05: crypto.SHA384, 0x06: crypto.SHA512}

// verifyServer checks that the key of the server's certificate has signed content. That does not authenticate the
// server, but every real client would fail without it. A key that the standard library cannot use passes unchecked.
func (h *handshakeState) verifyServer(certificates, signed cryptobyte.String, content []byte) error {
	if len(certificates) <= 4 {
		return errors.New("the server sent no certificate")
	}
	var scheme uint16
	var signature cryptobyte.String
	if h.version >= tls.VersionTLS12 && !signed.ReadUint16(&scheme) || !signed.ReadUint16LengthPrefixed(&signature) {
		return errMalformed
	}
	hash, pss := schemeHashes[scheme&0xff00], scheme>>8 == 8
	if pss {
		hash = schemeHashes[scheme&0xff]
	}
	public, err := x509.ParsePKIXPublicKey(h.publicKeyInfo(certificates))
	if err != nil {
		public = nil // it may be a typed nil pointer
	}
	valid := true
	switch key := public.(type) {
	case *rsa.PublicKey:
		if h.version < tls.VersionTLS12 {
			hash = crypto.MD5SHA1
		}
		switch {
		case key.N.BitLen() > maxModulusBits:
			return errUnusableKey
		case key.N.BitLen() < minVerifiedBits:
		case hash == 0:
			valid = false
		case pss:
			valid = rsa.VerifyPSS(key, hash, digest(hash, content), signature, nil) == nil
		default:
			valid = rsa.VerifyPKCS1v15(key, hash, digest(hash, content), signature) == nil
		}
	case *ecdsa.PublicKey:
		if h.version < tls.VersionTLS12 {
			hash = crypto.SHA1
		}
		valid = hash != 0 && ecdsa.VerifyASN1(key, digest(hash, content), signature)
	case ed25519.PublicKey:
		valid = ed25519.Verify(key, content, signature)
	}
	if !valid {
		return errSignature
	}
	return nil
}

// enter replaces s with the content of its first element.
func enter(s *cryptobyte.String, tag asn1.Tag) bool {
	outer := *s
	return outer.ReadASN1(s, tag)
}

// publicKeyInfo returns the SubjectPublicKeyInfo of the first certificate in a Certificate message, or nil. It skips
// all other fields, however malformed their content is.
func (h *handshakeState) publicKeyInfo(s cryptobyte.String) (info cryptobyte.String) {
	ok := (h.version < tls.VersionTLS13 || s.Skip(1)) && s.Skip(6) && // the request context, and two lengths
		enter(&s, asn1.SEQUENCE) && enter(&s, asn1.SEQUENCE) && // Certificate, TBSCertificate
		s.SkipOptionalASN1(asn1.Tag(0).Constructed().ContextSpecific()) && s.SkipASN1(asn1.INTEGER)
	for range 4 { // signature, issuer, validity, subject
		ok = ok && s.SkipASN1(asn1.SEQUENCE)
	}
	if !ok || !s.ReadASN1Element(&info, asn1.SEQUENCE) {
		return nil
	}
	return info
}

var errUnusableKey = errors.New("the server's certificate has no usable RSA key")

// rsaKey parses a SubjectPublicKeyInfo. Unlike crypto/x509, it accepts any modulus and exponent.
func rsaKey(s cryptobyte.String) (n, e *big.Int, ok bool) {
	var modulus, exponent cryptobyte.String
	ok = enter(&s, asn1.SEQUENCE) && s.SkipASN1(asn1.SEQUENCE) && enter(&s, asn1.BIT_STRING) && s.Skip(1) &&
		enter(&s, asn1.SEQUENCE) && s.ReadASN1(&modulus, asn1.INTEGER) && s.ReadASN1(&exponent, asn1.INTEGER)
	return new(big.Int).SetBytes(modulus), new(big.Int).SetBytes(exponent), ok
}
