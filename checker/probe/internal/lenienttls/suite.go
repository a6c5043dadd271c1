package lenienttls

import (
	"crypto"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/subtle"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"hash"
	"slices"

	"golang.org/x/crypto/chacha20poly1305"
)

type keyExchange int

const (
	kxTLS13 keyExchange = iota
	kxECDHE
	kxRSA
)

type cipherMode int

const (
	modeGCM cipherMode = iota
	modeChaCha
	modeCBC
)

// suite describes a cipher suite. The server's signature algorithm is not part of it, as signatures are not verified.
type suite struct {
	id     uint16
	kx     keyExchange
	mode   cipherMode
	keyLen int
	hash   crypto.Hash // of the CBC record MAC; SHA-384 also replaces SHA-256 in the handshake
}

// suites are those of OpenSSL 3's default list that need neither DHE nor a pre-shared secret, in order of preference.
var suites = []suite{
	{0x1301, kxTLS13, modeGCM, 16, crypto.SHA256},
	{0x1302, kxTLS13, modeGCM, 32, crypto.SHA384},
	{0x1303, kxTLS13, modeChaCha, 32, crypto.SHA256},
	{0xc02b, kxECDHE, modeGCM, 16, crypto.SHA256}, // ECDSA
	{0xc02c, kxECDHE, modeGCM, 32, crypto.SHA384},
	{0xcca9, kxECDHE, modeChaCha, 32, crypto.SHA256},
	{0xc023, kxECDHE, modeCBC, 16, crypto.SHA256},
	{0xc024, kxECDHE, modeCBC, 32, crypto.SHA384},
	{0xc009, kxECDHE, modeCBC, 16, crypto.SHA1},
	{0xc00a, kxECDHE, modeCBC, 32, crypto.SHA1},
	{0xc02f, kxECDHE, modeGCM, 16, crypto.SHA256}, // RSA
	{0xc030, kxECDHE, modeGCM, 32, crypto.SHA384},
	{0xcca8, kxECDHE, modeChaCha, 32, crypto.SHA256},
	{0xc027, kxECDHE, modeCBC, 16, crypto.SHA256},
	{0xc028, kxECDHE, modeCBC, 32, crypto.SHA384},
	{0xc013, kxECDHE, modeCBC, 16, crypto.SHA1},
	{0xc014, kxECDHE, modeCBC, 32, crypto.SHA1},
	{0x009c, kxRSA, modeGCM, 16, crypto.SHA256},
	{0x009d, kxRSA, modeGCM, 32, crypto.SHA384},
	{0x003c, kxRSA, modeCBC, 16, crypto.SHA256},
	{0x003d, kxRSA, modeCBC, 32, crypto.SHA256},
	{0x002f, kxRSA, modeCBC, 16, crypto.SHA1},
	{0x0035, kxRSA, modeCBC, 32, crypto.SHA1},
}

func (s suite) handshakeHash() crypto.Hash {
	if s.hash == crypto.SHA384 {
		return crypto.SHA384
	}
	return crypto.SHA256
}

var errBadRecord = errors.New("a record from the server failed its integrity check")

// protection encrypts or decrypts the records of one direction. The zero value is used before keys exist.
type protection struct {
	version uint16
	seq     uint64
	iv      []byte
	aead    cipher.AEAD
	block   cipher.Block // with mac, for CBC
	mac     hash.Hash
	secret  []byte // the TLS 1.3 traffic secret, for KeyUpdate
}

func newProtection(version uint16, s suite, key, iv, macKey []byte) (p protection, err error) {
	p = protection{version: version, iv: iv}
	if s.mode == modeChaCha {
		p.aead, err = chacha20poly1305.New(key)
		return p, err
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return p, err
	}
	if s.mode == modeGCM {
		p.aead, err = cipher.NewGCM(block)
		return p, err
	}
	p.block, p.mac = block, hmac.New(s.hash.New, macKey)
	return p, nil
}

func header(kind byte, version uint16, length int) []byte {
	return []byte{kind, byte(version >> 8), byte(version), byte(length >> 8), byte(length)}
}

// next returns the sequence number of the next record.
func (p *protection) next() []byte {
	p.seq++
	return binary.BigEndian.AppendUint64(nil, p.seq-1)
}

// explicitNonce reports whether records carry part of their nonce, as with GCM in TLS 1.2 (RFC 5288, section 3).
func (p *protection) explicitNonce() bool { return len(p.iv) == 4 }

func (p *protection) nonce(seq []byte) []byte {
	if p.explicitNonce() {
		return slices.Concat(p.iv, seq)
	}
	nonce := slices.Clone(p.iv)
	subtle.XORBytes(nonce[4:], nonce[4:], seq)
	return nonce
}

func (p *protection) recordMAC(seq []byte, kind byte, data []byte) []byte {
	p.mac.Reset()
	p.mac.Write(slices.Concat(seq, header(kind, p.version, len(data)), data))
	return p.mac.Sum(nil)
}

// seal returns the outer type and the payload of a record.
func (p *protection) seal(kind byte, data []byte) (byte, []byte) {
	switch {
	case p.version == tls.VersionTLS13:
		inner := append(slices.Clip(data), kind)
		return recordData, p.aead.Seal(nil, p.nonce(p.next()), inner,
			header(recordData, tls.VersionTLS12, len(inner)+p.aead.Overhead()))
	case p.aead != nil:
		seq := p.next()
		out := p.aead.Seal(nil, p.nonce(seq), data, slices.Concat(seq, header(kind, p.version, len(data))))
		if p.explicitNonce() {
			out = slices.Concat(seq, out)
		}
		return kind, out
	case p.block != nil:
		out := slices.Concat(data, p.recordMAC(p.next(), kind, data))
		padding := aes.BlockSize - len(out)%aes.BlockSize
		out = append(out, slices.Repeat([]byte{byte(padding - 1)}, padding)...)
		if p.version > tls.VersionTLS10 { // an encrypted random block serves as the IV (RFC 4346, 6.2.3.2)
			out = slices.Concat(random(aes.BlockSize), out)
		}
		cipher.NewCBCEncrypter(p.block, p.iv).CryptBlocks(out, out)
		p.iv = slices.Clone(out[len(out)-aes.BlockSize:])
		return kind, out
	}
	return kind, data
}

// open returns the inner type and the content of a record.
func (p *protection) open(kind byte, payload []byte) (byte, []byte, error) {
	switch {
	case p.version == tls.VersionTLS13:
		data, err := p.aead.Open(nil, p.nonce(p.next()), payload, header(kind, tls.VersionTLS12, len(payload)))
		for len(data) > 0 && data[len(data)-1] == 0 {
			data = data[:len(data)-1]
		}
		if err != nil || len(data) == 0 {
			return 0, nil, errBadRecord
		}
		return data[len(data)-1], data[:len(data)-1], nil
	case p.aead != nil:
		seq := p.next()
		nonce := seq
		if p.explicitNonce() && len(payload) >= len(seq) {
			nonce, payload = payload[:len(seq)], payload[len(seq):]
		}
		data, err := p.aead.Open(nil, p.nonce(nonce), payload,
			slices.Concat(seq, header(kind, p.version, len(payload)-p.aead.Overhead())))
		if err != nil {
			return 0, nil, errBadRecord
		}
		return kind, data, nil
	case p.block != nil:
		return p.openCBC(kind, payload)
	}
	return kind, payload, nil
}

func (p *protection) openCBC(kind byte, payload []byte) (byte, []byte, error) {
	if len(payload) < 2*aes.BlockSize || len(payload)%aes.BlockSize != 0 {
		return 0, nil, errBadRecord
	}
	data := make([]byte, len(payload))
	cipher.NewCBCDecrypter(p.block, p.iv).CryptBlocks(data, payload)
	p.iv = payload[len(payload)-aes.BlockSize:]
	if p.version > tls.VersionTLS10 {
		data = data[aes.BlockSize:]
	}
	end := len(data) - 1 - int(data[len(data)-1]) - p.mac.Size()
	if end < 0 || !hmac.Equal(data[end:end+p.mac.Size()], p.recordMAC(p.next(), kind, data[:end])) {
		return 0, nil, errBadRecord
	}
	return kind, data[:end], nil
}
