package lenienttls

import (
	"crypto"
	"crypto/hmac"
	"crypto/subtle"
	"crypto/tls"
	"math/big"
	"slices"

	"golang.org/x/crypto/cryptobyte"
)

// Limits on the RSA key of a server, which bound the CPU time of a handshake.
const (
	maxModulusBits  = 16384
	maxExponentBits = 512
)

// finishTLS12 completes a TLS 1.0, 1.1 or 1.2 handshake after the ServerHello (RFC 5246, section 7.3).
func (h *handshakeState) finishTLS12() error {
	flight, err := h.receive(typeServerHelloDone)
	if err != nil {
		return err
	}
	premaster, exchange, err := h.exchangeKeys(flight)
	if err != nil {
		return err
	}
	var signer *signer
	if request, ok := flight[typeCertificateRequest]; ok {
		var types, schemes cryptobyte.String
		if !request.ReadUint8LengthPrefixed(&types) ||
			h.version == tls.VersionTLS12 && !request.ReadUint16LengthPrefixed(&schemes) {
			return errMalformed
		}
		if signer, err = h.sendCertificate(schemes); err != nil {
			return err
		}
	}
	h.send(typeClientKeyExchange, exchange)
	master := h.prf(premaster, "master secret", slices.Concat(h.clientRandom, h.serverRandom), 48)
	if _, ok := h.extensions[extExtendedMasterSecret]; ok { // RFC 7627
		master = h.prf(premaster, "extended master secret", h.transcriptHash(), 48)
	}
	if err := h.sendCertificateVerify(signer, h.transcript); err != nil {
		return err
	}
	out, in, err := h.recordKeys(master)
	if err != nil {
		return err
	}
	h.queue(recordChangeCipher, []byte{1})
	h.out, h.finished = out, h.prf(master, "client finished", h.transcriptHash(), 12)
	h.send(typeFinished, h.finished)
	if err := h.flush(); err != nil {
		return err
	}
	for kind := byte(0); kind != recordChangeCipher; {
		if kind, err = h.readRecord(); err != nil {
			return err
		}
	}
	h.in = in
	want := h.prf(master, "server finished", h.transcriptHash(), 12)
	if flight, err = h.receive(typeFinished); err == nil && !hmac.Equal(flight[typeFinished], want) {
		return errFinished
	}
	return err
}

// exchangeKeys returns the premaster secret and the body of the ClientKeyExchange.
func (h *handshakeState) exchangeKeys(flight map[byte]cryptobyte.String) (premaster, body []byte, err error) {
	if h.suite.kx == kxRSA {
		return exchangeRSA(h.publicKeyInfo(flight[typeCertificate]))
	}
	params := flight[typeServerKeyExchange]
	signature := params
	var point cryptobyte.String
	if !signature.Skip(3) || !signature.ReadUint8LengthPrefixed(&point) { // named_curve, and the group
		return nil, nil, errMalformed
	}
	signed := slices.Concat(h.clientRandom, h.serverRandom, params[:len(params)-len(signature)])
	if err := h.verifyServer(flight[typeCertificate], signature, signed); err != nil {
		return nil, nil, err
	}
	premaster, body, err = h.sharedSecret(params[1:], (*cryptobyte.String).ReadUint8LengthPrefixed)
	return premaster, vector(1, body), err
}

// exchangeRSA encrypts a premaster secret as in RFC 8017, section 7.2.1. crypto/rsa refuses keys under 1024 bits.
func exchangeRSA(keyInfo cryptobyte.String) (premaster, body []byte, err error) {
	n, e, ok := rsaKey(keyInfo)
	premaster = append(uint16s(tls.VersionTLS12), random(46)...)
	size := (n.BitLen() + 7) / 8
	if !ok || size < len(premaster)+11 || n.BitLen() > maxModulusBits || e.BitLen() > maxExponentBits {
		return nil, nil, errUnusableKey
	}
	padding := random(size - len(premaster) - 3)
	for i := range padding {
		padding[i] = max(padding[i], 1)
	}
	m := new(big.Int).SetBytes(slices.Concat([]byte{2}, padding, []byte{0}, premaster))
	return premaster, vector(2, m.Exp(m, e, n).FillBytes(make([]byte, size))), nil
}

// recordKeys derives the keys of both directions (RFC 5246, section 6.3).
func (h *handshakeState) recordKeys(master []byte) (out, in protection, err error) {
	macLen, ivLen := 0, 4
	switch h.suite.mode {
	case modeChaCha:
		ivLen = 12
	case modeCBC:
		macLen, ivLen = h.suite.hash.Size(), 16
	}
	block := h.prf(master, "key expansion", slices.Concat(h.serverRandom, h.clientRandom),
		2*(macLen+h.suite.keyLen+ivLen))
	pair := func(n int) (client, server []byte) {
		client, server, block = block[:n], block[n:2*n], block[2*n:]
		return client, server
	}
	clientMAC, serverMAC := pair(macLen)
	clientKey, serverKey := pair(h.suite.keyLen)
	clientIV, serverIV := pair(ivLen)
	if out, err = newProtection(h.version, h.suite, clientKey, clientIV, clientMAC); err != nil {
		return out, in, err
	}
	in, err = newProtection(h.version, h.suite, serverKey, serverIV, serverMAC)
	return out, in, err
}

// prf is the pseudorandom function of RFC 5246, section 5, or before TLS 1.2 that of RFC 2246, section 5.
func (h *handshakeState) prf(secret []byte, label string, seed []byte, n int) []byte {
	seed = append([]byte(label), seed...)
	expand := func(hash crypto.Hash, secret []byte) (out []byte) {
		for a := seed; len(out) < n; {
			a = mac(hash, secret, a)
			out = append(out, mac(hash, secret, a, seed)...)
		}
		return out[:n]
	}
	if h.version == tls.VersionTLS12 {
		return expand(h.suite.handshakeHash(), secret)
	}
	out := expand(crypto.MD5, secret[:(len(secret)+1)/2])
	subtle.XORBytes(out, out, expand(crypto.SHA1, secret[len(secret)/2:]))
	return out
}
