package probe_test

import (
	"crypto/tls"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
)

// The check agrees on the cheapest group that the server has. P-384 costs a server five times as much as X25519.
func TestTLSKeyExchangeGroup(t *testing.T) {
	t.Parallel()
	cheapestFirst := []tls.CurveID{tls.X25519, tls.CurveP256, tls.CurveP384, tls.CurveP521}
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		for _, groups := range [][]tls.CurveID{cheapestFirst, cheapestFirst[1:], {tls.CurveP384}, {tls.CurveP521}} {
			var agreed atomic.Value
			s := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				agreed.Store(r.TLS.CurveID)
			}))
			s.TLS, s.Config.ErrorLog = &tls.Config{MaxVersion: version, CurvePreferences: groups}, log.New(io.Discard, "", 0)
			s.StartTLS()
			r := run(t, netip.MustParseAddrPort(s.Listener.Addr().String()), "SSL_GET {\nurl {\npath /\n}\n}")
			s.Close()
			if !r.OK || agreed.Load() != groups[0] {
				t.Errorf("%s with %v: agreed on %v: %+v", tls.VersionName(version), groups, agreed.Load(), r)
			}
		}
	}
}

func TestTLSConnectionsToFailedServers(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const handshakeFailure = "\x15\x03\x03\x00\x02\x02\x28"
	for _, c := range []struct {
		name, settings string
		script         []string
		want           int32
	}{
		{"closes", "", nil, 2},
		{"closes late", "", []string{pause}, 2},
		{"closes within a record", "", []string{"\x16\x03\x03\x00\x40\x02"}, 2},
		{"resets", "", []string{reset}, 2},
		{"hangs", "connect_timeout 1", []string{hang}, 1},
		{"speaks HTTP", "", []string{"HTTP/1.1 400 Bad Request\r\n\r\n"}, 1},
		{"sends handshake_failure", "", []string{handshakeFailure}, 3},
	} {
		var connections atomic.Int32
		at := serveTCP(t, "127.0.0.1:0", func(tcp *net.TCPConn) {
			connections.Add(1)
			_, _ = tcp.Read(make([]byte, 1<<14))
			play(tcp, tcp, c.script)
		})
		r := run(t, at, "SSL_GET {\n"+c.settings+"\nurl {\npath /\n}\n}")
		if got := connections.Load(); r.OK || got != c.want {
			t.Errorf("a server that %s saw %d connections, want %d: %+v", c.name, got, c.want, r)
		}
	}
}

// Each handshake takes 2.5 s, and the limit is 4 s. With a limit per connection, the second would end with its alert.
// It runs alone, because a server that waits 0.6 s for a CPU would exceed connect_timeout.
func TestTLSHandshakesShareTimeLimit(t *testing.T) {
	testenv.Slow(t)
	at := serveTCP(t, "127.0.0.1:0", func(tcp *net.TCPConn) {
		_, _ = tcp.Read(make([]byte, 1<<14))
		const internalError = 80
		for _, b := range []byte{21, tls.VersionTLS12 >> 8, tls.VersionTLS12 & 0xff, 0, 2, 2, internalError} {
			time.Sleep(2500 * time.Millisecond / 7)
			_, _ = tcp.Write([]byte{b})
		}
	})
	c := check(t, at, "SSL_GET {\nconnect_timeout 1\nurl {\npath /\n}\n}")
	c.DelayLoop.V = time.Second
	if r := attempt(t, c); !strings.Contains(r.Detail, "still incomplete after 4s") {
		t.Errorf("%+v", r)
	}
}
