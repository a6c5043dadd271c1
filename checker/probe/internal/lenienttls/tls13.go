package lenienttls

import (
	"crypto/hmac"
	"crypto/tls"
	"slices"
	"strings"

	"golang.org/x/crypto/cryptobyte"
)

// finishTLS13 completes a TLS 1.3 handshake after the ServerHello (RFC 8446, sections 2 and 7.1).
func (h *handshakeState) finishTLS13() error {
	shared, _, err := h.sharedSecret(h.extensions[extKeyShare], (*cryptobyte.String).ReadUint16LengthPrefixed)
	if err != nil {
		return err
	}
	hash := h.suite.handshakeHash()
	zeros := make([]byte, hash.Size())
	advance := func(secret, input []byte) []byte { // HKDF-Extract is one HMAC
		return mac(hash, h.expand(secret, "derived", digest(hash, nil), hash.Size()), input)
	}
	keys := func(secret []byte, stage string) (out, in protection, err error) {
		if out, err = h.trafficKeys(h.expand(secret, "c "+stage, h.transcriptHash(), hash.Size())); err == nil {
			in, err = h.trafficKeys(h.expand(secret, "s "+stage, h.transcriptHash(), hash.Size()))
		}
		return out, in, err
	}
	finished := func(p protection, transcript []byte) []byte {
		return mac(hash, h.expand(p.secret, "finished", nil, hash.Size()), digest(hash, transcript))
	}

	secret := advance(mac(hash, zeros, zeros), shared)
	h.queue(recordChangeCipher, []byte{1}) // for middleboxes (appendix D.4)
	if h.out, h.in, err = keys(secret, "hs traffic"); err != nil {
		return err
	}
	flight, err := h.receive(typeCertificateVerify)
	if err != nil {
		return err
	}
	signature := flight[typeCertificateVerify]
	signed := verifyContent("server", digest(hash, h.transcript[:len(h.transcript)-4-len(signature)]))
	if err := h.verifyServer(flight[typeCertificate], signature, signed); err != nil {
		return err
	}
	last, err := h.receive(typeFinished)
	if err != nil {
		return err
	}
	if got := last[typeFinished]; !hmac.Equal(got, finished(h.in, h.transcript[:len(h.transcript)-4-len(got)])) {
		return errFinished
	}
	out, in, err := keys(advance(secret, zeros), "ap traffic")
	if err != nil {
		return err
	}
	if request, ok := flight[typeCertificateRequest]; ok {
		if err := h.authenticateTLS13(request); err != nil {
			return err
		}
	}
	h.send(typeFinished, finished(h.out, h.transcript))
	h.out, h.in = out, in
	return h.flush()
}

func (h *handshakeState) authenticateTLS13(request cryptobyte.String) error {
	if !request.Skip(1) { // the request context is empty during the handshake
		return errMalformed
	}
	extensions, err := readExtensions(request)
	if err != nil {
		return err
	}
	schemes := extensions[extSignatureAlgorithms]
	if !schemes.Skip(2) {
		return errMalformed
	}
	signer, err := h.sendCertificate(schemes)
	if err != nil {
		return err
	}
	return h.sendCertificateVerify(signer, verifyContent("client", h.transcriptHash()))
}

// verifyContent is what a CertificateVerify message signs (RFC 8446, section 4.4.3).
func verifyContent(side string, transcriptHash []byte) []byte {
	return append([]byte(strings.Repeat(" ", 64)+"TLS 1.3, "+side+" CertificateVerify\x00"), transcriptHash...)
}

// expand is HKDF-Expand-Label for at most one block of output, which is one HMAC.
func (c *Conn) expand(secret []byte, label string, context []byte, n int) []byte {
	info := slices.Concat(uint16s(uint16(n)), vector(1, []byte("tls13 "+label)), vector(1, context))
	return mac(c.suite.handshakeHash(), secret, info, []byte{1})[:n]
}

func (c *Conn) trafficKeys(secret []byte) (protection, error) {
	p, err := newProtection(tls.VersionTLS13, c.suite, c.expand(secret, "key", nil, c.suite.keyLen),
		c.expand(secret, "iv", nil, 12), nil)
	p.secret = secret
	return p, err
}
