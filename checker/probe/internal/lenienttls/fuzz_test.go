package lenienttls

import (
	"bytes"
	"crypto/ecdh"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"math/big"
	"slices"
	"testing"
	"testing/cryptotest"

	"golang.org/x/crypto/cryptobyte"
)

// A script is a list of steps: one byte of type, two of length, and the content. A step of any type but these is
// sent as a record of that type, under the keys that the client expects.
const (
	stepRaw      = iota // the content goes on the wire as it is
	stepSigned          // a CertificateVerify, or a ServerKeyExchange with the content, with a valid signature
	stepFinished        // a valid Finished; with any content, for the extended master secret
	stepRepeat          // the previous step again, once for each byte of content
)

func step(kind byte, content ...[]byte) []byte { return append([]byte{kind}, vector(2, content...)...) }

func message(kind byte, body ...[]byte) []byte { return append([]byte{kind}, vector(3, body...)...) }

var (
	scriptSigner = ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	scriptShare  = must(ecdh.X25519().NewPrivateKey(bytes.Repeat([]byte{1}, 32)))
)

// scriptedServer plays a script. Mutated ciphertext would never pass the first integrity check, so this server borrows
// the client's keys, and does the cryptography for whatever the script says.
type scriptedServer struct {
	client       *Conn
	script       cryptobyte.String
	last         []byte // the previous step
	repeats      int
	wire         bytes.Buffer
	in           protection // of the client's next record
	transcript   []byte
	premaster    []byte
	exchanged    int    // the length of the transcript after the ClientKeyExchange
	data         []byte // all application data that was sent
	raw, skipped bool   // whether a raw step was sent; whether no Finished step was
}

func (s *scriptedServer) Close() error { return nil }

func (s *scriptedServer) Read(b []byte) (int, error) {
	s.in = s.client.out
	for s.wire.Len() == 0 {
		var kind uint8
		var length uint16
		switch {
		case s.repeats > 0 && s.last != nil:
			s.repeats--
			s.play(s.last[0], s.last[1:])
		case !s.script.ReadUint8(&kind) || !s.script.ReadUint16(&length):
			return 0, io.EOF
		default:
			content := s.script[:min(int(length), len(s.script))]
			s.script = s.script[len(content):]
			if s.repeats = 0; kind == stepRepeat {
				s.repeats = min(len(content), 2*maxIdle)
			} else {
				s.last = append([]byte{kind}, content...)
				s.play(kind, content)
			}
		}
	}
	return s.wire.Read(b)
}

func (s *scriptedServer) play(kind byte, content []byte) {
	switch kind {
	case stepRaw:
		s.raw = true
		s.wire.Write(content)
		return
	case stepSigned:
		kind, content = recordHandshake, s.signed(content)
	case stepFinished:
		kind, content, s.skipped = recordHandshake, message(typeFinished, s.finished(len(content) > 0)), false
	case recordData:
		s.data = append(s.data, content...)
	}
	if kind == recordHandshake {
		s.transcript = append(s.transcript, content...)
	}
	if kind != recordChangeCipher || s.client.version < tls.VersionTLS13 {
		keys := s.client.in
		kind, content = keys.seal(kind, content)
	}
	s.raw = s.raw || len(content) > 0xffff
	s.wire.Write(append(header(kind, tls.VersionTLS12, len(content)), content...))
}

// randoms returns those of the two hello messages, which start the transcript.
func (s *scriptedServer) randoms() []byte {
	t := append(slices.Clip(s.transcript), make([]byte, 38)...)
	second := t[min(4+int(t[2])<<8+int(t[3]), len(t)-38):]
	return slices.Concat(t[6:38], second[6:38])
}

func (s *scriptedServer) hash(transcript []byte) []byte {
	return (&handshakeState{Conn: s.client, transcript: transcript}).transcriptHash()
}

func (s *scriptedServer) signed(params []byte) []byte {
	kind, content, scheme := byte(typeServerKeyExchange), append(s.randoms(), params...), uint16s(uint16(tls.Ed25519))
	switch {
	case s.client.version == tls.VersionTLS13:
		kind, content = typeCertificateVerify, verifyContent("server", s.hash(s.transcript))
	case s.client.version < tls.VersionTLS12:
		scheme = nil
	}
	return message(kind, params, scheme, vector(2, ed25519.Sign(scriptSigner, content)))
}

func (s *scriptedServer) finished(extended bool) []byte {
	h := &handshakeState{Conn: s.client}
	if hash := h.suite.handshakeHash(); h.version == tls.VersionTLS13 {
		return mac(hash, h.expand(h.in.secret, "finished", nil, hash.Size()), s.hash(s.transcript))
	}
	master := h.prf(s.premaster, "master secret", s.randoms(), 48)
	if extended {
		master = h.prf(s.premaster, "extended master secret", s.hash(s.transcript[:s.exchanged]), 48)
	}
	return h.prf(master, "server finished", s.hash(s.transcript), 12)
}

// Write follows the client's handshake messages, each of which is one record.
func (s *scriptedServer) Write(b []byte) (int, error) {
	for records := cryptobyte.String(slices.Clone(b)); !records.Empty(); {
		var payload cryptobyte.String
		kind := records[0]
		if !records.Skip(3) || !records.ReadUint16LengthPrefixed(&payload) {
			panic("the client wrote a malformed record")
		}
		if kind == recordChangeCipher && s.client.version < tls.VersionTLS13 {
			s.transcript = append(s.transcript, message(typeFinished, s.client.finished)...)
			break
		}
		kind, m, err := s.in.open(kind, payload)
		if err != nil || kind != recordHandshake {
			break
		}
		if m[0] == typeClientHello {
			s.transcript, s.exchanged = nil, 0
		}
		s.transcript = append(s.transcript, m...)
		if m[0] == typeClientKeyExchange {
			s.exchanged = len(s.transcript)
			if s.client.suite.kx == kxRSA {
				s.premaster = m[len(m)-48:] // the public exponent is 1
			} else if peer, err := ecdh.X25519().NewPublicKey(m[5:]); err == nil {
				s.premaster, _ = scriptShare.ECDH(peer)
			}
		}
	}
	return len(b), nil //nolint:nilerr // a record that the script cannot read is still written
}

// runScript returns what the client reads.
func runScript(t *testing.T, script []byte, cert *tls.Certificate) ([]byte, error) {
	s := &scriptedServer{script: script, skipped: true}
	c := &Conn{raw: s, version: tls.VersionTLS10,
		config: Config{ServerName: "a", Certificate: func() (*tls.Certificate, error) { return cert, nil }}}
	s.client = c
	if err := c.handshake(); err != nil {
		return nil, err
	}
	c.established = true
	if s.skipped {
		t.Error("the handshake succeeded without a valid Finished message")
	}
	s.in = c.out
	must(c.Write([]byte("GET / HTTP/1.0\r\n\r\n")))
	got, err := io.ReadAll(c)
	if !s.raw && !bytes.HasPrefix(s.data, got) {
		t.Errorf("the server sent %q, and the client read %q", s.data, got)
	}
	if err := c.Close(); err != nil {
		t.Error(err)
	}
	return got, err
}

// sessionScript is a valid session in which the server sends "ab". Between the two bytes, it renegotiates or updates
// its keys.
func sessionScript(version uint16, s suite, extended bool) []byte {
	var key any = scriptSigner.Public()
	if s.kx == kxRSA {
		key = &rsa.PublicKey{N: new(big.Int).SetBytes(bytes.Repeat([]byte{0xff}, 64)), E: 1}
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1)}
	der := vector(3, must(x509.CreateCertificate(rand.Reader, template, template, key, scriptSigner)))
	record := func(kind byte, body ...[]byte) []byte { return step(recordHandshake, message(kind, body...)) }
	extension := func(kind uint16, body ...[]byte) []byte { return append(uint16s(kind), vector(2, body...)...) }
	hello := func(extensions ...[]byte) []byte {
		return record(typeServerHello, uint16s(min(version, tls.VersionTLS12)), make([]byte, 33), uint16s(s.id),
			[]byte{0}, vector(2, extensions...))
	}
	group, share, schemes := uint16s(uint16(tls.X25519)), scriptShare.PublicKey().Bytes(), vector(2, uint16s(serverSchemes...))
	changeCipher, a := step(recordChangeCipher, []byte{1}), step(recordData, []byte("a"))
	end := slices.Concat(step(recordAlert, []byte{1, 90}), step(stepRepeat, []byte{0}), step(recordData),
		step(recordData, []byte("b")), step(recordAlert, []byte{1, 0}))
	if version == tls.VersionTLS13 {
		return slices.Concat(
			hello(extension(extSupportedVersions, uint16s(version)), extension(extKeyShare, group, vector(2, share))),
			changeCipher, record(typeCertificateRequest, vector(1), vector(2, extension(extSignatureAlgorithms, schemes))),
			record(typeCertificate, vector(1), vector(3, der, vector(2))), step(stepSigned), step(stepFinished),
			a, record(typeKeyUpdate, []byte{0}), end)
	}
	first, finished, exchange := hello(), step(stepFinished), step(stepSigned, []byte{3}, group, vector(1, share))
	if extended {
		first, finished = hello(extension(extExtendedMasterSecret)), step(stepFinished, []byte{1})
	}
	if s.kx == kxRSA {
		exchange = nil
	}
	handshake := slices.Concat(first, record(typeCertificate, vector(3, der)), exchange,
		record(typeCertificateRequest, vector(1, []byte{1}), schemes), record(typeServerHelloDone), changeCipher, finished)
	return slices.Concat(handshake, a, record(typeHelloRequest), handshake, end)
}

// sessionScripts has a script for each version, key exchange and kind of cipher.
func sessionScripts() map[string][]byte {
	scripts := map[string][]byte{}
	for i, s := range suites {
		for version := uint16(tls.VersionTLS10); version <= tls.VersionTLS13; version++ {
			if (s.kx == kxTLS13) == (version == tls.VersionTLS13) && (s.mode == modeCBC || version >= tls.VersionTLS12) {
				name := fmt.Sprintf("%s, exchange %d, mode %d", tls.VersionName(version), s.kx, s.mode)
				scripts[name] = sessionScript(version, s, i%3 == 0)
			}
		}
	}
	return scripts
}

// The seeds of FuzzSession reach the end of a session, so that their mutations reach every state before it.
func TestSessionScripts(t *testing.T) {
	cert := selfSigned(must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)))
	for name, script := range sessionScripts() {
		if got, err := runScript(t, script, &cert); string(got) != "ab" || err != nil {
			t.Errorf("%s: read %q, %v", name, got, err)
		}
	}
}

// FuzzSession lets a server send anything, before and after the handshake. The client must not crash or hang, must
// insist on the Finished message, and must read nothing but the server's data.
func FuzzSession(f *testing.F) {
	certs := []tls.Certificate{{}, selfSigned(scriptSigner), selfSigned(must(rsa.GenerateKey(rand.Reader, 1024))),
		selfSigned(must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)))}
	for _, script := range sessionScripts() {
		for cert := range certs {
			f.Add(script, uint8(cert))
		}
	}
	for _, cert := range certs[2:] { // replayed, for the signatures that scripts do not make
		for version := uint16(tls.VersionTLS10); version < tls.VersionTLS13; version++ {
			wire := &tap{}
			server := &tls.Config{Certificates: []tls.Certificate{cert}, MinVersion: version, MaxVersion: version}
			if err := echo(server, tls.Certificate{}, wire); err != nil {
				f.Fatal(err)
			}
			f.Add(step(stepRaw, wire.read[:900]), uint8(0))
		}
	}
	all := groups
	groups = groups[:2] // keys for P-384 and P-521 would take most of the time
	f.Cleanup(func() { groups = all })
	f.Fuzz(func(t *testing.T, script []byte, cert uint8) {
		cryptotest.SetGlobalRandom(t, 1)
		_, _ = runScript(t, script, &certs[int(cert)%len(certs)])
	})
}
