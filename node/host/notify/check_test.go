package notify

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"quorate/config"
	"quorate/internal/harness/poll"
	"quorate/internal/harness/testenv"
	"quorate/node"
	"quorate/node/host/hosttest"
)

// builtIn parses a vrrp_script that has a check block. Semicolons separate lines, and rest follows the script.
func builtIn(t *testing.T, kind string, port int, block, timeout, rest string) node.RunScript {
	t.Helper()
	if port != 0 {
		block += fmt.Sprint(";connect_port ", port)
	}
	text := fmt.Sprintf("vrrp_script chk {;%s {;%s;};timeout %s;};%s;", kind, block, timeout, rest)
	src := config.Files{"k": strings.ReplaceAll(text, ";", "\n")}
	cfg, ds := config.Parse("k", src, config.Options{})
	if ds.HasErrors() {
		t.Fatal(ds.Text(src))
	}
	sc := cfg.Scripts[0]
	return node.RunScript{Script: sc.Name, Check: sc.Check, Timeout: sc.Timeout.V}
}

// server starts something on 127.0.0.1, and returns its port.
type server func(t *testing.T) int

func tcpServer(serve func(net.Conn)) server {
	return func(t *testing.T) int {
		ln, err := net.Listen("tcp4", "127.0.0.1:0")
		hosttest.Must(t, err)
		t.Cleanup(func() { _ = ln.Close() })
		go func() {
			for {
				c, err := ln.Accept()
				if err != nil {
					return
				}
				go func() {
					serve(c)
					_ = c.Close()
				}()
			}
		}()
		return ln.Addr().(*net.TCPAddr).Port
	}
}

// says sends a text, and then listens until the client hangs up.
func says(text string) func(net.Conn) {
	return func(c net.Conn) {
		_, _ = io.WriteString(c, text)
		_, _ = io.Copy(io.Discard, c)
	}
}

func page(status int, body string) func(net.Conn) {
	return func(c net.Conn) {
		_, _ = c.Read(make([]byte, 4096)) // closing with an unread request would reset the connection
		_, _ = fmt.Fprintf(c, "HTTP/1.1 %d X\r\nContent-Length: %d\r\n\r\n%s", status, len(body), body)
	}
}

// udpServer answers each datagram with what reply returns, unless that is nil.
func udpServer(reply func([]byte) []byte) server {
	return func(t *testing.T) int {
		c, err := net.ListenPacket("udp4", "127.0.0.1:0")
		hosttest.Must(t, err)
		t.Cleanup(func() { _ = c.Close() })
		go func() {
			for buf := make([]byte, 512); ; {
				n, from, err := c.ReadFrom(buf)
				if err != nil {
					return
				}
				if out := reply(buf[:n]); out != nil {
					_, _ = c.WriteTo(out, from)
				}
			}
		}()
		return c.LocalAddr().(*net.UDPAddr).Port
	}
}

func nameServer(code byte) server {
	return udpServer(func(q []byte) []byte { return slices.Concat(q[:2], []byte{0x80, code}, q[4:]) })
}

func boundSocket(t *testing.T) (fd, port int) {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	hosttest.Must(t, err)
	t.Cleanup(func() { _ = unix.Close(fd) })
	hosttest.Must(t, unix.Bind(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}))
	at, err := unix.Getsockname(fd)
	hosttest.Must(t, err)
	return fd, at.(*unix.SockaddrInet4).Port
}

// refusing reserves a port without listening on it.
func refusing(t *testing.T) int {
	_, port := boundSocket(t)
	return port
}

// full has no room in its queue of connections, so the kernel drops SYNs.
func full(t *testing.T) int {
	fd, port := boundSocket(t)
	hosttest.Must(t, unix.Listen(fd, 0))
	c, err := net.Dial("tcp4", fmt.Sprint("127.0.0.1:", port))
	hosttest.Must(t, err)
	t.Cleanup(func() { _ = c.Close() })
	poll.Eventually(t, "the connection is queued", poll.True(func() bool {
		n, _ := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
		return n > 0
	}))
	return port
}

// mutualTLS returns an SSL block, and a wrapper for servers that require a client certificate.
func mutualTLS(t *testing.T) (block string, secure func(func(net.Conn)) server) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	hosttest.Must(t, err)
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour)}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	hosttest.Must(t, err)
	der, err := x509.MarshalPKCS8PrivateKey(key)
	hosttest.Must(t, err)
	path := filepath.Join(t.TempDir(), "client.pem")
	hosttest.Must(t, os.WriteFile(path, append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})...), 0o600))
	settings := &tls.Config{ClientAuth: tls.RequireAnyClientCert,
		Certificates: []tls.Certificate{{Certificate: [][]byte{cert}, PrivateKey: key}}}
	return fmt.Sprintf("SSL {;certificate %s;key %[1]s;}", path), func(serve func(net.Conn)) server {
		return tcpServer(func(c net.Conn) { serve(tls.Server(c, settings)) })
	}
}

func TestBuiltInChecks(t *testing.T) {
	t.Parallel()
	ssl, secure := mutualTLS(t)
	silent, silentUDP := tcpServer(says("")), udpServer(func([]byte) []byte { return nil })
	pong := udpServer(func([]byte) []byte { return []byte{0xab} })
	trickle := tcpServer(func(c net.Conn) { // never silent for a whole timeout
		for _, err := io.WriteString(c, "HTTP/1.0 200 OK\r\n"); err == nil; time.Sleep(5 * time.Millisecond) {
			_, err = io.WriteString(c, "X: y\r\n")
		}
	})
	const url, regex, late = "url {;path /;}", "url {;path /;regex ^ready;}", "no answer within 200ms"
	for _, tt := range []struct {
		name, kind, block string
		server            server
		exit              int
		want              string
	}{
		{"pass", "TCP_CHECK", "", silent, 0, "connected"},
		{"fail", "TCP_CHECK", "", refusing, 1, "connection refused"},
		{"hang", "TCP_CHECK", "", full, 1, late},
		{"pass", "HTTP_GET", url, tcpServer(page(200, "")), 0, "GET /: status 200"},
		{"fail", "HTTP_GET", url, tcpServer(page(503, "")), 1, "GET /: status 503, expected 200-299"},
		{"hang", "HTTP_GET", url, silent, 1, "GET /: " + late},
		{"trickle", "HTTP_GET", url, trickle, 1, "GET /: " + late},
		{"pass", "SSL_GET", regex, secure(page(200, "ready")), 0, "GET /: status 200"},
		{"fail", "SSL_GET", regex, secure(page(200, "busy")), 1, `does not match regex "^ready"`},
		{"hang", "SSL_GET", regex, silent, 1, "GET /: " + late},
		{"pass", "SMTP_CHECK", "", tcpServer(says("220 a\r\n250 b\r\n221 c\r\n")), 0, "accepted"},
		{"fail", "SMTP_CHECK", "", tcpServer(says("421 busy\r\n")), 1, `greeting: 421 "busy"`},
		{"hang", "SMTP_CHECK", "", silent, 1, late},
		{"pass", "DNS_CHECK", "name example.test", nameServer(0), 0, "SOA example.test.: 0 answers"},
		{"fail", "DNS_CHECK", "name example.test", nameServer(2), 1, "the server answered SERVFAIL"},
		{"hang", "DNS_CHECK", "name example.test", silentUDP, 1, late},
		{"pass", "UDP_CHECK", "require_reply ab", pong, 0, "received the expected reply (1 bytes)"},
		{"silence", "UDP_CHECK", "", silentUDP, 0, "no ICMP error within 200ms (this check does not require a reply)"},
		{"fail", "UDP_CHECK", "require_reply cd", pong, 1, "the reply begins with ab, expected cd"},
		{"hang", "UDP_CHECK", "require_reply ab", silentUDP, 1, late},
		{"pass", "REDIS_CHECK", "password s3cr3t", tcpServer(says("+OK\r\n+PONG\r\n")), 0, "PING: PONG"},
		{"fail", "REDIS_CHECK", "password s3cr3t", tcpServer(says("-ERR s3cr3t\r\n")), 1, `AUTH: "ERR ` + config.Stars + `"`},
		{"hang", "REDIS_CHECK", "", silent, 1, "PING: " + late},
	} {
		t.Run(tt.kind+"/"+tt.name, func(t *testing.T) {
			s, out, _ := newTestScripts(t)
			defer s.Close()
			port, timeout := tt.server(t), "3600"
			if strings.Contains(tt.want, "200ms") {
				timeout = "0.2"
			}
			s.Track(builtIn(t, tt.kind, port, tt.block, timeout, ssl))
			r := <-out
			named := strings.HasPrefix(r.Detail, fmt.Sprintf("%s 127.0.0.1:%d: ", tt.kind, port))
			if r.ExitCode != tt.exit || r.Skipped || !strings.HasSuffix(r.Detail, tt.want) || named != (tt.exit != 0) {
				t.Errorf("got %+v, want exit %d and %q", r, tt.exit, tt.want)
			}
		})
	}
}

// A ping to the own host fails only in a network namespace that is prepared for that.
func TestBuiltInPing(t *testing.T) {
	testenv.NeedRoot(t)
	s, _, _ := newTestScripts(t)
	defer s.Close()
	runtime.LockOSThread() // the thread ends with the test
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		testenv.Missing(t, "needs a network namespace: "+err.Error())
	}
	expect := func(timeout string, exit int, want string) {
		t.Helper()
		r := s.checkOnce(t.Context(), builtIn(t, "PING_CHECK", 0, "connect_ip 127.0.0.1", timeout, ""))
		if r.ExitCode != exit || r.Skipped || r.Detail != want {
			t.Errorf("got %+v, want exit %d and %q", r, exit, want)
		}
	}
	expect("3600", 1, "PING_CHECK 127.0.0.1: network is unreachable")
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	hosttest.Must(t, err)
	defer unix.Close(fd)
	lo, err := unix.NewIfreq("lo")
	hosttest.Must(t, err)
	lo.SetUint16(unix.IFF_UP)
	hosttest.Must(t, unix.IoctlIfreq(fd, unix.SIOCSIFFLAGS, lo))
	expect("3600", 0, "answered")
	hosttest.Must(t, os.WriteFile("/proc/sys/net/ipv4/icmp_echo_ignore_all", []byte("1"), 0))
	expect("0.2", 1, "PING_CHECK 127.0.0.1: no answer within 200ms")
}

// A changed check ends the attempt of its predecessor, whose result is dropped.
func TestChangedCheckCancelsAttempt(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ kind, block string }{
		{"TCP_CHECK", ""}, {"HTTP_GET", "url {;path /;}"}, {"SSL_GET", "url {;path /;}"}, {"SMTP_CHECK", ""},
		{"REDIS_CHECK", ""}, {"DNS_CHECK", "name example.test"}, {"UDP_CHECK", "require_reply"},
	} {
		t.Run(tt.kind, func(t *testing.T) {
			s, out, _ := newTestScripts(t)
			defer s.Close()
			asked := make(chan struct{}, 1)
			hangs := tcpServer(func(c net.Conn) { asked <- struct{}{}; says("")(c) })
			switch tt.kind {
			case "TCP_CHECK":
				hangs = full
				close(asked)
			case "DNS_CHECK", "UDP_CHECK":
				hangs = udpServer(func([]byte) []byte { asked <- struct{}{}; return nil })
			}
			s.Track(builtIn(t, tt.kind, hangs(t), tt.block, "3600", ""))
			<-asked
			s.Track(builtIn(t, "TCP_CHECK", tcpServer(says(""))(t), "", "3600", ""))
			poll.Returns(t, "both attempts", s.wg.Wait)
			if r := <-out; r.Detail != "connected" || len(out) != 0 {
				t.Errorf("got %+v, and %d more", r, len(out))
			}
		})
	}
}

// Whatever a server sends, a check that is repeated without a pause takes a bounded share of a CPU.
func TestCostlyCheckIsPaced(t *testing.T) {
	testenv.Heavy(t)
	endless := func(c net.Conn) {
		_, err := io.WriteString(c, "HTTP/1.0 200 OK\r\n\r\n")
		for block := make([]byte, 1<<16); err == nil; {
			_, err = c.Write(block)
		}
	}
	for _, tt := range []struct {
		name, line string
		serve      func(net.Conn)
		want       string
	}{
		{"backtracking", "regex ^(a+)+$", page(200, strings.Repeat("a", 60)+"b"), "gave up after 100ms"},
		{"endless regex", "regex ready", endless, "exceeds 16 MiB"},
		{"endless digest", "digest " + strings.Repeat("0", 32), endless, "exceeds 16 MiB"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			log := &hosttest.LogBuffer{}
			s := NewScripts(log.Logger(), nil)
			defer s.Close()
			a := builtIn(t, "HTTP_GET", tcpServer(tt.serve)(t), "url {;path /;"+tt.line+";}", "3600", "")
			start, used := time.Now(), testenv.CPUTime(t)
			if r := s.checkOnce(t.Context(), a); r.ExitCode != 1 || !strings.Contains(r.Detail, tt.want) {
				t.Errorf("got %+v, want %q", r, tt.want)
			}
			used = min(testenv.CPUTime(t)-used, time.Since(start))
			if used > 500*time.Millisecond && tt.name == "backtracking" {
				t.Errorf("one attempt used the CPU for %v", used)
			}
			s.checkOnce(t.Context(), builtIn(t, "HTTP_GET", refusing(t), "url {;path /;"+tt.line+";}", "3600", ""))
			if took := time.Since(start); took < min(5*used, longestPause) {
				t.Errorf("the next attempt ended after %v, although the first used the CPU for %v", took, used)
			}
		})
	}
}
