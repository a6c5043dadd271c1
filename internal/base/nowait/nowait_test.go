package nowait

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/net/nettest"
	"golang.org/x/sys/unix"
)

func tcpPair() (a, b net.Conn, err error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, nil, err
	}
	defer func() { _ = l.Close() }()
	if a, err = net.Dial("tcp", l.Addr().String()); err == nil {
		b, err = l.Accept()
	}
	return a, b, err
}

func TestConnIsANetConn(t *testing.T) {
	nettest.TestConn(t, func() (net.Conn, net.Conn, func(), error) {
		a, b, err := tcpPair()
		return Conn(a), Conn(b), func() { _, _ = a.Close(), b.Close() }, err
	})
}

// Errors are logged and shown to operators, so their text is that of package net.
func TestConnErrors(t *testing.T) {
	a, b, err := tcpPair()
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(b.(*net.TCPConn).SetLinger(0), b.Close()); err != nil {
		t.Fatal(err)
	}
	c, buf := Conn(a), make([]byte, 1)
	if _, err := c.Read(buf); !errors.Is(err, unix.ECONNRESET) {
		t.Errorf("read after a reset: %v", err)
	}
	same := func(got, want func([]byte) (int, error)) {
		t.Helper()
		_, err := got(buf)
		if _, plain := want(buf); err == nil || err.Error() != plain.Error() {
			t.Errorf("got %v, want %v", err, plain)
		}
	}
	same(c.Write, a.Write)
	_ = c.Close()
	same(c.Read, a.Read)
	same(c.Write, a.Write)
}

func TestVersionOf(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	last := VersionOf(path)
	if last != (Version{}) || !Missing(path) {
		t.Errorf("a missing file has version %v", last)
	}
	for _, text := range []string{"a", "ab"} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		v := VersionOf(path)
		if v == last || v != VersionOf(path) || v != statVersion(path) || Missing(path) {
			t.Errorf("with %q: %v, before %v, by stat %v", text, v, last, statVersion(path))
		}
		last = v
	}
}
