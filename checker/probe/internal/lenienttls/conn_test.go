package lenienttls

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net"
	"slices"
	"strings"
	"testing"
	"time"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func selfSigned(key crypto.Signer) tls.Certificate {
	template := &x509.Certificate{SerialNumber: big.NewInt(1)}
	der := must(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key))
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
}

// tap records what the client reads, and flips a bit in the byte at offset flip, unless that is 0.
type tap struct {
	net.Conn
	read []byte
	flip int
}

func (t *tap) Read(b []byte) (int, error) {
	n, err := t.Conn.Read(b)
	if at := t.flip - len(t.read); t.flip > 0 && at >= 0 && at < n {
		b[at] ^= 1
	}
	t.read = append(t.read, b[:n]...)
	return n, err
}

// echo has a crypto/tls server return several records of data.
func echo(server *tls.Config, client tls.Certificate, wire *tap) error {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	defer func() { _ = l.Close() }()
	wire.Conn = must(net.Dial("tcp", l.Addr().String()))
	defer func() { _ = wire.Close() }()
	_ = wire.SetDeadline(time.Now().Add(30 * time.Second))
	peer := tls.Server(must(l.Accept()), server)
	sent := random(40000)
	go func() {
		_, _ = io.CopyN(peer, peer, int64(len(sent)))
		_ = peer.Close()
	}()
	conn, err := Client(wire, Config{Certificate: func() (*tls.Certificate, error) { return &client, nil }})
	if err != nil {
		return err
	}
	if _, err := conn.Write(sent); err != nil {
		return err
	}
	got, err := io.ReadAll(conn)
	if err == nil && !bytes.Equal(got, sent) {
		return errors.New("the data has changed")
	}
	return err
}

// servers returns a configuration for each version and cipher suite that both this package and crypto/tls have.
func servers() map[string]*tls.Config {
	certs := []tls.Certificate{selfSigned(must(rsa.GenerateKey(rand.Reader, 2048))),
		selfSigned(must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)))}
	configs := map[string]*tls.Config{}
	for _, theirs := range slices.Concat(tls.CipherSuites(), tls.InsecureCipherSuites()) {
		if !slices.ContainsFunc(suites, func(s suite) bool { return s.id == theirs.ID }) {
			continue
		}
		for _, version := range theirs.SupportedVersions {
			name := tls.VersionName(version)
			if version != tls.VersionTLS13 { // whose suites cannot be configured
				name += " " + theirs.Name
			}
			configs[name] = &tls.Config{Certificates: certs, MinVersion: version, MaxVersion: version,
				CipherSuites: []uint16{theirs.ID}, ClientAuth: tls.RequireAnyClientCert}
		}
	}
	return configs
}

func TestAgainstCryptoTLS(t *testing.T) {
	_, edKey, _ := ed25519.GenerateKey(rand.Reader)
	clients := []tls.Certificate{selfSigned(must(rsa.GenerateKey(rand.Reader, 2048))),
		selfSigned(must(ecdsa.GenerateKey(elliptic.P384(), rand.Reader))), selfSigned(edKey)}
	for name, server := range servers() {
		wire := &tap{}
		for i, client := range clients {
			if i == 2 && server.MaxVersion < tls.VersionTLS12 {
				continue // Ed25519 needs TLS 1.2
			}
			wire = &tap{}
			if err := echo(server, client, wire); err != nil {
				t.Errorf("%s, client key %T: %v", name, client.PrivateKey, err)
			}
		}
		// A changed server random or record is detected.
		for _, at := range []int{20, len(wire.read) - 200} {
			err := echo(server, clients[0], &tap{flip: at})
			if err == nil || at > 20 && !errors.Is(err, errBadRecord) {
				t.Errorf("%s, byte %d changed: %v", name, at, err)
			}
		}
	}
}

// replay is a server that sends fixed bytes.
type replay struct{ io.Reader }

func (replay) Write(b []byte) (int, error) { return len(b), nil }
func (replay) Close() error                { return nil }

// flight is a TLS 1.2 ServerHello with a suite, and a ServerKeyExchange.
func flight(suite uint16, exchange []byte) (records []byte) {
	messages := slices.Concat([]byte{typeServerHello},
		vector(3, uint16s(tls.VersionTLS12), make([]byte, 33), uint16s(suite), []byte{0}),
		[]byte{typeServerKeyExchange}, vector(3, exchange), []byte{typeServerHelloDone}, vector(3))
	for part := range slices.Chunk(messages, 1<<14) {
		records = slices.Concat(records, header(recordHandshake, tls.VersionTLS12, len(part)), part)
	}
	return records
}

// established returns a TLS 1.3 connection that reads the records that the server function queues.
func established(server func(*Conn)) *Conn {
	peer := &Conn{version: tls.VersionTLS13, suite: suites[0]}
	peer.out = must(peer.trafficKeys(random(32)))
	c := &Conn{version: peer.version, suite: peer.suite, in: peer.out, established: true}
	server(peer)
	peer.queue(recordData, []byte("ok"))
	c.raw = replay{bytes.NewReader(peer.unsent)}
	return c
}

func TestRecordsWithoutData(t *testing.T) {
	for name, send := range map[string]func(*Conn){
		"warning":        func(c *Conn) { c.queue(recordAlert, []byte{1, 90}) },
		"session ticket": func(c *Conn) { c.queue(recordHandshake, []byte{4, 0, 0, 0}) },
		"ChangeCipherSpec": func(c *Conn) {
			c.unsent = slices.Concat(c.unsent, header(recordChangeCipher, tls.VersionTLS12, 1), []byte{1})
		},
		"empty record": func(c *Conn) {
			kind, payload := c.out.seal(recordData, nil)
			c.unsent = slices.Concat(c.unsent, header(kind, tls.VersionTLS12, len(payload)), payload)
		},
		"key update": func(c *Conn) {
			c.queue(recordHandshake, []byte{typeKeyUpdate, 0, 0, 1, 0})
			c.out = must(c.trafficKeys(c.expand(c.out.secret, "traffic upd", nil, 32)))
		},
	} {
		for count, want := range map[int]error{maxIdle: nil, maxIdle + 1: errIdle} {
			_, err := io.ReadAll(established(func(c *Conn) {
				for range 2 { // data resets the count
					c.queue(recordData, []byte("ok"))
					for range count {
						send(c)
					}
				}
			}))
			if !errors.Is(err, want) {
				t.Errorf("%s, %d times: got %v, want %v", name, count, err, want)
			}
		}
	}
}

func TestDataBeforeFinished(t *testing.T) {
	c := established(func(*Conn) {})
	c.established = false
	if _, err := c.readRecord(); err == nil {
		t.Errorf("accepted %q under the handshake keys", c.data)
	}
}

// A server whose key does not belong to its certificate fails for every real client.
func TestWrongServerKey(t *testing.T) {
	keys := func() []crypto.Signer {
		return []crypto.Signer{must(rsa.GenerateKey(rand.Reader, 2048)),
			must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)), ed25519.NewKeyFromSeed(random(32))}
	}
	right, wrong := keys(), keys()
	for i := range right {
		for version := uint16(tls.VersionTLS10); version <= tls.VersionTLS13; version++ {
			if i == 2 && version < tls.VersionTLS12 {
				continue // Ed25519 needs TLS 1.2
			}
			for want, key := range map[error]crypto.Signer{nil: right[i], errSignature: wrong[i]} {
				cert := selfSigned(right[i])
				cert.PrivateKey = key
				server := &tls.Config{Certificates: []tls.Certificate{cert}, MinVersion: version, MaxVersion: version}
				if err := echo(server, tls.Certificate{}, &tap{}); !errors.Is(err, want) {
					t.Errorf("%s, %T: got %v, want %v", tls.VersionName(version), key, err, want)
				}
			}
		}
	}
}

// TLS 1.3 forbids PKCS #1 signatures in the handshake (RFC 8446, section 4.4.3).
func TestNoLegacySignatureInTLS13(t *testing.T) {
	key := must(rsa.GenerateKey(rand.Reader, 2048))
	legacy := uint16s(uint16(tls.PKCS1WithSHA1), uint16(tls.PKCS1WithSHA256))
	if chooseSigner(key, tls.VersionTLS13, legacy) != nil || chooseSigner(key, tls.VersionTLS12, legacy) == nil {
		t.Error("PKCS #1 must be used in TLS 1.2, and not in TLS 1.3")
	}
}

func TestLargeRSAKey(t *testing.T) {
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	template := &x509.Certificate{SerialNumber: big.NewInt(1)}
	large := &rsa.PublicKey{N: new(big.Int).SetBytes(bytes.Repeat([]byte{0xff}, maxModulusBits/8+1)), E: 65537}
	chain := vector(3, vector(3, must(x509.CreateCertificate(rand.Reader, template, template, large, key))))
	h := &handshakeState{Conn: &Conn{version: tls.VersionTLS12}}
	if _, _, err := exchangeRSA(h.publicKeyInfo(chain)); !errors.Is(err, errUnusableKey) {
		t.Errorf("key exchange: %v", err)
	}
	if err := h.verifyServer(chain, uint16s(uint16(tls.PSSWithSHA256), 0), nil); !errors.Is(err, errUnusableKey) {
		t.Errorf("signature: %v", err)
	}
}

func TestLimits(t *testing.T) {
	for want, data := range map[string][]byte{
		"0x009e, which was not offered": flight(0x009e, nil), // DHE
		"malformed handshake message":   flight(0xc02f, nil),
		"message of more than 256 KiB":  flight(0xc02f, make([]byte, 1<<20)),
		"sent no certificate":           flight(0xc02f, slices.Concat([]byte{3}, uint16s(uint16(tls.X25519)), vector(1, random(32)))),
		"no usable RSA key":             flight(0x009c, nil),
		"was not offered":               flight(0x0005, nil),
		"is not a TLS record":           []byte("HTTP/1.1 400 Bad Request\r\n"),
	} {
		if _, err := Client(replay{bytes.NewReader(data)}, Config{}); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
