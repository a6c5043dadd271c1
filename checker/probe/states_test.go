package probe_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"quorate/internal/harness/testenv"
)

// what a server of each kind says, when it is well, in the pieces in which it says it.
var spoken = map[string][]string{
	"TCP_CHECK":   nil,
	"HTTP_GET":    {"HTTP/1.1 200 OK\r\n", "Content-Length: 4\r\n", "\r\n", "well"},
	"SMTP_CHECK":  {"220 mail.example.net\r\n", "250 hello\r\n", "221 bye\r\n"},
	"AGENT_CHECK": {"ready ", "100%", "\n"},
	"REDIS_CHECK": {"+PONG\r\n"},
}

// TestStates asks one server of each kind in every state that servers are found in, and shows what
// operators read.
func TestStates(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	expired := expiredCertificate(t)
	_, free := bound(t) // no other test can take its port
	lost := full(t)
	datadriven.RunTest(t, "testdata/states.txt", func(t *testing.T, d *datadriven.TestData) string {
		kind := d.CmdArgs[0].Key
		words := spoken[strings.Replace(kind, "SSL", "HTTP", 1)]
		states := []string{"up", "slow", "hanging", "half-said", "wrong", "reset", "refused", "half-open"}
		results := make([]string, len(states))
		var wg sync.WaitGroup
		for i, state := range states {
			wg.Go(func() {
				at := map[string]netip.AddrPort{"refused": free, "half-open": lost}[state]
				if !at.IsValid() {
					at = inState(t, state, words, strings.HasSuffix(kind, "_GET"), kind == "SSL_GET", expired)
				}
				timeout := "30"
				if state == "slow" || state == "hanging" || state == "half-open" {
					timeout = "1"
				}
				block := fmt.Sprintf("%s {\nconnect_port %d\nconnect_timeout %s\n%s\n}", kind, at.Port(), timeout,
					d.Input)
				r := run(t, at, block)
				results[i] = fmt.Sprintf("%-10s %s\n", state, show(r))
			})
		}
		wg.Wait()
		return strings.Join(results, "")
	})
}

// inState is a server that says its words well or badly.
func inState(t *testing.T, state string, words []string, asks, secure bool,
	cert tls.Certificate) netip.AddrPort {
	l, at := listen(t, "127.0.0.1:0")
	speak := func(raw *net.TCPConn) {
		words := words
		defer func() { _ = raw.Close() }()
		_ = raw.SetDeadline(time.Now().Add(time.Minute))
		c := net.Conn(raw)
		if secure {
			c = tls.Server(raw, &tls.Config{Certificates: []tls.Certificate{cert}})
		}
		switch state {
		case "hanging":
			_, _ = io.Copy(io.Discard, raw)
			return
		}
		if asks {
			_, _ = c.Read(make([]byte, 4096))
		}
		switch state {
		case "wrong":
			words = []string{"SSH-2.0-OpenSSH_9.2\r\n"}
		case "half-said":
			if len(words) > 0 {
				words = []string{words[0][:len(words[0])/2]}
			}
		}
		for _, w := range words {
			if state == "slow" { // altogether longer than connect_timeout, which is for each step
				time.Sleep(400 * time.Millisecond)
			}
			if _, err := io.WriteString(c, w); err != nil {
				return
			}
			if state == "reset" {
				time.Sleep(500 * time.Millisecond) // for the client to connect and read
				_ = raw.SetLinger(0)
				return
			}
		}
		if state == "half-said" {
			return
		}
		if secure {
			_ = c.(*tls.Conn).CloseWrite()
		}
		_, _ = io.Copy(io.Discard, raw)
	}
	go func() {
		for {
			c, err := l.AcceptTCP()
			if err != nil {
				return
			}
			go speak(c)
		}
	}()
	return at
}

// expiredCertificate was good until yesterday.
func expiredCertificate(t *testing.T) tls.Certificate {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	c := &x509.Certificate{SerialNumber: big.NewInt(1), NotBefore: time.Now().AddDate(0, 0, -9),
		NotAfter: time.Now().AddDate(0, 0, -1)}
	der, err := x509.CreateCertificate(rand.Reader, c, c, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
}
