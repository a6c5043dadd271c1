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
		// A changed server random or record is detected. The server detects the first, as the keys then differ.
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

func TestLimits(t *testing.T) {
	for want, data := range map[string][]byte{
		"0x009e, which was not offered": flight(0x009e, nil), // DHE
		"malformed handshake message":   flight(0xc02f, nil),
		"message of more than 256 KiB":  flight(0xc02f, make([]byte, 1<<20)),
		"no usable RSA key":             flight(0x009c, nil),
		"was not offered":               flight(0x0005, nil),
		"is not a TLS record":           []byte("HTTP/1.1 400 Bad Request\r\n"),
	} {
		if _, err := Client(replay{bytes.NewReader(data)}, Config{}); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// FuzzHandshake replays a server's bytes. They cannot complete a handshake, because the client's random differs.
func FuzzHandshake(f *testing.F) {
	client := selfSigned(must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)))
	for _, server := range servers() {
		wire := &tap{}
		if err := echo(server, client, wire); err != nil {
			f.Fatal(err)
		}
		f.Add(wire.read[:2000])
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		config := Config{Certificate: func() (*tls.Certificate, error) { return &client, nil }}
		if _, err := Client(replay{bytes.NewReader(data)}, config); err == nil {
			t.Error("a replayed handshake succeeded")
		}
	})
}
