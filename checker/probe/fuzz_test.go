package probe_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"
	"unicode"

	"quorate/checker"
	"quorate/checker/probe"
	"quorate/config"
	"quorate/internal/harness/testenv"
)

// sane is what holds of every result, whatever a server has said: operators get one short line, and
// it costs little CPU time.
func sane(t *testing.T, r checker.Result, began time.Duration) {
	t.Helper()
	if r.Detail == "" || len([]rune(r.Detail)) > 302 ||
		strings.ContainsFunc(r.Detail, func(c rune) bool { return !unicode.IsPrint(c) }) {
		t.Errorf("%d bytes: %q", len(r.Detail), r.Detail)
	}
	if took := testenv.CPUTime(t) - began; took > 5*time.Second {
		t.Errorf("took %v", took)
	}
	if r.OK && r.Silent || r.Weight.N < 0 {
		t.Errorf("%+v", r)
	}
}

// FuzzTCPAnswers lets servers of every kind say anything.
func FuzzTCPAnswers(f *testing.F) {
	var answer atomic.Pointer[[]byte]
	l, at := listen(f, "127.0.0.1:0")
	go func() {
		for {
			c, err := l.AcceptTCP()
			if err != nil {
				return
			}
			_, _ = c.Write(*answer.Load())
			_ = c.CloseWrite()
			_ = c.SetReadDeadline(time.Now().Add(time.Second))
			_, _ = io.Copy(io.Discard, c)
			_ = c.Close()
		}
	}()
	var checks []*config.Check
	for _, block := range []string{"HTTP_GET {\nurl {\npath /\nregex x\n}\n%s}", "SMTP_CHECK {\n%s}",
		"AGENT_CHECK {\n%s}", "SSL_GET {\nurl {\npath /\n}\n%s}", "REDIS_CHECK {\n%s}"} {
		checks = append(checks,
			check(f, at, fmt.Sprintf(block, fmt.Sprintf("connect_port %d\nconnect_timeout 0.5\n",
				at.Port()))))
	}
	f.Add(byte(0), []byte("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nx\r\n0\r\n\r\n"))
	f.Add(byte(0), []byte("HTTP/1.1 200 OK\r\nContent-Length: 9999999999999999999\r\n\r\nx"))
	f.Add(byte(0), []byte("HTTP/1.0 999 \x1b[2J\r\n\r\n"))
	f.Add(byte(1), []byte("220-a\r\n220 b\r\n250 c\r\n221 d\r\n"))
	f.Add(byte(1), []byte("22\r\n"))
	f.Add(byte(1), []byte("220"))
	f.Add(byte(2), []byte("99999999999999999999%"))
	f.Add(byte(2), []byte("%\n"))
	f.Add(byte(3), []byte{22, 3, 3, 0, 1, 2})
	f.Add(byte(4), []byte("-LOADING \x1b[2J\r\n"))
	f.Fuzz(func(t *testing.T, kind byte, b []byte) {
		answer.Store(&b)
		began := testenv.CPUTime(t)
		c := checks[int(kind)%len(checks)]
		r := probe.Run(context.Background(), probe.Host{}, c)
		sane(t, r, began)
		if probe.Fits(c) {
			if b := batched(t, c); b != r {
				t.Errorf("alone %+v, in a batch %+v", r, b)
			}
		}
	})
}

// FuzzUDPAnswers is the same over UDP. A name server's answers carry the number of the question, or
// nobody reads them.
func FuzzUDPAnswers(f *testing.F) {
	var answer atomic.Pointer[[]byte]
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		f.Fatal(err)
	}
	f.Cleanup(func() { _ = conn.Close() })
	go func() {
		for q := make([]byte, 2000); ; {
			n, from, err := conn.ReadFrom(q)
			if err != nil {
				return
			}
			b := *answer.Load()
			if len(b) > 1 && n > 16 { // a question is longer than the payload of UDP_CHECK
				b = append([]byte{q[0], q[1]}, b[2:]...)
			}
			_, _ = conn.WriteTo(b, from)
		}
	}()
	at := conn.LocalAddr().(*net.UDPAddr).AddrPort()
	dns := check(f, at, "DNS_CHECK {\nname example.net\nconnect_timeout 0.05\n}")
	udp := check(f, at, "UDP_CHECK {\nconnect_timeout 0.05\npayload 01\nrequire_reply 01xx\n}")
	f.Add(true, []byte{0, 0, 0x81, 0x80, 0, 1, 0, 0, 0, 0, 0, 0, 7, 'e', 'x', 'a', 'm', 'p', 'l', 'e', 3, 'n',
		'e', 't',
		0, 0, 6, 0, 1})
	f.Add(true, []byte{0, 0, 0x81, 0x80, 0xff, 0xff, 0xff, 0xff, 0, 0, 0, 0, 0xc0, 0x0c, 0, 0})
	f.Add(true, []byte{0})
	f.Add(false, []byte{1, 2})
	f.Add(false, []byte{})
	f.Fuzz(func(t *testing.T, named bool, b []byte) {
		answer.Store(&b)
		began := testenv.CPUTime(t)
		c := udp
		if named {
			c = dns
		}
		sane(t, probe.Run(context.Background(), probe.Host{}, c), began)
	})
}
