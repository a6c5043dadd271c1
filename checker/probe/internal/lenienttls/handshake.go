package lenienttls

import (
	"crypto"
	"crypto/ecdh"
	"crypto/hmac"
	_ "crypto/md5" // for crypto.Hash.New
	"crypto/rand"
	_ "crypto/sha1"
	_ "crypto/sha256"
	_ "crypto/sha512"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/crypto/cryptobyte"
)

// Handshake message types.
const (
	typeHelloRequest       = 0
	typeClientHello        = 1
	typeServerHello        = 2
	typeCertificate        = 11
	typeServerKeyExchange  = 12
	typeCertificateRequest = 13
	typeServerHelloDone    = 14
	typeCertificateVerify  = 15
	typeClientKeyExchange  = 16
	typeFinished           = 20
	typeKeyUpdate          = 24
)

// Extension types.
const (
	extServerName           = 0
	extSupportedGroups      = 10
	extPointFormats         = 11
	extSignatureAlgorithms  = 13
	extExtendedMasterSecret = 23
	extSupportedVersions    = 43
	extKeyShare             = 51
	extRenegotiationInfo    = 0xff01
)

// maxFlight limits the number of messages in one flight of the server. A valid flight has at most five.
const maxFlight = 8

var errMalformed = errors.New("the server sent a malformed handshake message")

var groups = []struct {
	id    tls.CurveID
	curve ecdh.Curve
}{{tls.X25519, ecdh.X25519()}, {tls.CurveP256, ecdh.P256()}, {tls.CurveP384, ecdh.P384()}, {tls.CurveP521, ecdh.P521()}}

// serverSchemes are the signature schemes that the server may use: ECDSA, EdDSA, RSA-PSS and PKCS #1.
var serverSchemes = []uint16{0x0403, 0x0503, 0x0603, 0x0807, 0x0808, 0x0809, 0x080a, 0x080b, 0x0804, 0x0805, 0x0806,
	0x0401, 0x0501, 0x0601, 0x0303, 0x0301, 0x0203, 0x0201}

// handshakeState is the state of one handshake.
type handshakeState struct {
	*Conn
	clientRandom, serverRandom []byte
	keys                       map[tls.CurveID]*ecdh.PrivateKey
	extensions                 map[uint16]cryptobyte.String // of the ServerHello
	transcript                 []byte
}

func (c *Conn) handshake() error {
	h := &handshakeState{Conn: c, clientRandom: random(32), keys: map[tls.CurveID]*ecdh.PrivateKey{}}
	for _, g := range groups {
		key, err := g.curve.GenerateKey(rand.Reader)
		if err != nil {
			return err
		}
		h.keys[g.id] = key
	}
	h.send(typeClientHello, h.clientHello())
	if err := h.flush(); err != nil {
		return err
	}
	flight, err := h.receive(typeServerHello)
	if err != nil {
		return err
	}
	if err := h.serverHello(flight[typeServerHello]); err != nil {
		return err
	}
	if h.version == tls.VersionTLS13 {
		return h.finishTLS13()
	}
	return h.finishTLS12()
}

// vector concatenates parts and prefixes them with their length, in size bytes.
func vector(size int, parts ...[]byte) []byte {
	body := slices.Concat(parts...)
	n := len(body)
	return append([]byte{byte(n >> 16), byte(n >> 8), byte(n)}[3-size:], body...)
}

func uint16s(values ...uint16) (b []byte) {
	for _, v := range values {
		b = append(b, byte(v>>8), byte(v))
	}
	return b
}

func (h *handshakeState) send(kind byte, body []byte) {
	message := append([]byte{kind}, vector(3, body)...)
	h.transcript = append(h.transcript, message...)
	h.queue(recordHandshake, message)
}

// receive reads messages up to one of type last, and returns their bodies by type.
func (h *handshakeState) receive(last byte) (map[byte]cryptobyte.String, error) {
	flight := map[byte]cryptobyte.String{}
	for range maxFlight {
		message, err := h.readMessage()
		if err != nil {
			return nil, err
		}
		h.transcript = append(h.transcript, message...)
		if flight[message[0]] = message[4:]; message[0] == last {
			return flight, nil
		}
	}
	return nil, errMalformed
}

func (h *handshakeState) clientHello() []byte {
	var ids, groupIDs, shares, extensions []byte
	for _, s := range suites {
		ids = append(ids, uint16s(s.id)...)
	}
	for _, g := range groups {
		groupIDs = append(groupIDs, uint16s(uint16(g.id))...)
		shares = slices.Concat(shares, uint16s(uint16(g.id)), vector(2, h.keys[g.id].PublicKey().Bytes()))
	}
	add := func(kind uint16, body []byte) { extensions = slices.Concat(extensions, uint16s(kind), vector(2, body)) }
	if name := h.config.ServerName; name != "" {
		add(extServerName, vector(2, []byte{0}, vector(2, []byte(name))))
	}
	add(extExtendedMasterSecret, nil)
	add(extRenegotiationInfo, vector(1, h.finished))
	add(extSupportedGroups, vector(2, groupIDs))
	add(extPointFormats, vector(1, []byte{0}))
	add(extSignatureAlgorithms, vector(2, uint16s(serverSchemes...)))
	if h.finished == nil { // renegotiation cannot switch to TLS 1.3
		add(extSupportedVersions,
			vector(1, uint16s(tls.VersionTLS13, tls.VersionTLS12, tls.VersionTLS11, tls.VersionTLS10)))
		add(extKeyShare, vector(2, shares))
	}
	return slices.Concat(uint16s(tls.VersionTLS12), h.clientRandom, vector(1, random(32)), vector(2, ids),
		vector(1, []byte{0}), vector(2, extensions))
}

// readExtensions parses a list of extensions, which may be absent.
func readExtensions(s cryptobyte.String) (map[uint16]cryptobyte.String, error) {
	extensions := map[uint16]cryptobyte.String{}
	var list cryptobyte.String
	if !s.Empty() && !s.ReadUint16LengthPrefixed(&list) {
		return nil, errMalformed
	}
	for !list.Empty() {
		var kind uint16
		var body cryptobyte.String
		if !list.ReadUint16(&kind) || !list.ReadUint16LengthPrefixed(&body) {
			return nil, errMalformed
		}
		extensions[kind] = body
	}
	return extensions, nil
}

func (h *handshakeState) serverHello(s cryptobyte.String) (err error) {
	var session cryptobyte.String
	var version, id uint16
	if !s.ReadUint16(&version) || !s.ReadBytes(&h.serverRandom, 32) || !s.ReadUint8LengthPrefixed(&session) ||
		!s.ReadUint16(&id) || !s.Skip(1) {
		return errMalformed
	}
	if h.extensions, err = readExtensions(s); err != nil {
		return err
	}
	if selected, ok := h.extensions[extSupportedVersions]; ok && !selected.ReadUint16(&version) {
		return errMalformed
	}
	if version < tls.VersionTLS10 || version > tls.VersionTLS13 || h.finished != nil && version != h.version {
		return fmt.Errorf("the server selected %s; enable TLS 1.2 on it", tls.VersionName(version))
	}
	i := slices.IndexFunc(suites, func(s suite) bool { return s.id == id })
	if i < 0 || (suites[i].kx == kxTLS13) != (version == tls.VersionTLS13) {
		return fmt.Errorf("the server selected cipher suite %#04x, which was not offered", id)
	}
	h.version, h.suite = version, suites[i]
	return nil
}

// sharedSecret performs ECDH with the group and public key at the start of s. prefix reads the key's length prefix.
func (h *handshakeState) sharedSecret(s cryptobyte.String,
	prefix func(s, out *cryptobyte.String) bool) (secret, public []byte, err error) {
	var group uint16
	var point cryptobyte.String
	if !s.ReadUint16(&group) || !prefix(&s, &point) {
		return nil, nil, errMalformed
	}
	key := h.keys[tls.CurveID(group)]
	if key == nil {
		return nil, nil, fmt.Errorf("the server selected group %d, which was not offered", group)
	}
	peer, err := key.Curve().NewPublicKey(point)
	if err != nil {
		return nil, nil, err
	}
	secret, err = key.ECDH(peer)
	return secret, key.PublicKey().Bytes(), err
}

func digest(hash crypto.Hash, data []byte) []byte {
	if hash == crypto.MD5SHA1 {
		return append(digest(crypto.MD5, data), digest(crypto.SHA1, data)...)
	}
	h := hash.New()
	h.Write(data)
	return h.Sum(nil)
}

func mac(hash crypto.Hash, key []byte, data ...[]byte) []byte {
	h := hmac.New(hash.New, key)
	h.Write(slices.Concat(data...))
	return h.Sum(nil)
}

func (h *handshakeState) transcriptHash() []byte {
	if h.version < tls.VersionTLS12 {
		return digest(crypto.MD5SHA1, h.transcript)
	}
	return digest(h.suite.handshakeHash(), h.transcript)
}

var errFinished = errors.New("the server's Finished message does not match the handshake")
