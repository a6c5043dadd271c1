package notify

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/http/httptest"
	"net/mail"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"quorate/config"
	"quorate/internal/harness/poll"
	"quorate/node"
	"quorate/node/host/hosttest"
)

// TestMail: in keepalived's words, in order, after the server was down, and nothing twice.
func TestMail(t *testing.T) {
	s := hosttest.NewSMTP(t, "127.0.0.1:0", 2)
	var mu sync.Mutex
	var troubles []string
	m := newMailer((&hosttest.LogBuffer{}).Logger(), 20*time.Millisecond, func(err error) {
		mu.Lock()
		defer mu.Unlock()
		troubles = append(troubles, fmt.Sprint(err))
	})
	str := func(s string) config.Value[string] { return config.Value[string]{V: s, Set: true} }
	m.Configure(config.Global{RouterID: str("lb1"), SMTPServer: str(s.Ln.Addr().String()),
		NotificationEmailFrom: str("lb@example.com"),
		NotificationEmail: []config.Value[string]{str("ops@example.com"),
			str("Second <two@example.com>"), str("root")},
		SMTPHelo: str("lb1.example.com")})
	mu.Lock() // holds the mailer at its first failure, so the mails are queued together
	for _, state := range []string{"MASTER", "BACKUP", "BACKUP", "MASTER"} {
		m.Tell(node.Notify{Kind: "INSTANCE", Name: "VI_1", State: state})
	}
	m.Tell(node.Notify{Kind: "GROUP", Name: "G", State: "MASTER"})
	mu.Unlock()
	hosttest.Eventually(t, 10*time.Second, func() bool { return len(s.All()) == 4 },
		func() string { return fmt.Sprint(s.All(), troubles) })
	m.Close(time.Second)
	for k, want := range []string{
		"Subject: [lb1] VRRP Instance VI_1 - Entering MASTER state\n|=> VRRP Instance is now owning VRRP VIPs <=\n|MAIL FROM:<lb@example.com>|RCPT TO:<ops@example.com>|RCPT TO:<two@example.com>|RCPT TO:<root@localhost>|EHLO lb1.example.com|X-Mailer: Keepalived",
		"Subject: [lb1] VRRP Instance VI_1 - Entering BACKUP state\n|(2 times since ",
		"Subject: [lb1] VRRP Instance VI_1 - Entering MASTER state\n",
		"Subject: [lb1] VRRP Group G - Entering MASTER state\n",
	} {
		for part := range strings.SplitSeq(want, "|") {
			if !strings.Contains(s.All()[k], part) {
				t.Errorf("mail %d lacks %q:\n%s", k, part, s.All()[k])
			}
		}
	}
	mu.Lock()
	defer mu.Unlock()
	if len(troubles) < 3 || !strings.Contains(troubles[0], "421") || troubles[len(troubles)-1] != "<nil>" {
		t.Errorf("troubles %q", troubles)
	}
}

// Tell returns while the server has accepted the mailer's connection and has not answered.
func TestTellDoesNotWaitForServer(t *testing.T) {
	ln, err := net.ListenTCP("tcp4", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	hosttest.Must(t, err)
	defer ln.Close()
	hosttest.Must(t, ln.SetDeadline(time.Now().Add(time.Minute)))
	m := newMailer((&hosttest.LogBuffer{}).Logger(), time.Hour, func(error) {})
	defer m.Close(0)
	str := func(s string) config.Value[string] { return config.Value[string]{V: s, Set: true} }
	m.Configure(config.Global{SMTPServer: str(ln.Addr().String()), SMTPHelo: str("lb1.example.com"),
		SMTPConnectTimeout:    config.Value[time.Duration]{V: time.Minute, Set: true},
		NotificationEmailFrom: str("lb@example.com"), NotificationEmail: []config.Value[string]{str("ops@example.com")}})
	m.Tell(node.Notify{Kind: "GROUP", Name: "G", State: "MASTER"})
	c, err := ln.Accept()
	hosttest.Must(t, err)
	defer c.Close()

	for k := range 2 * mailQueue { // a full queue must not block either
		m.Tell(node.Notify{Kind: "INSTANCE", Name: fmt.Sprint("VI_", k), State: "MASTER"})
	}
	// The mailer hangs up only after its timeout, so it is still waiting if it answers the greeting.
	_, _ = fmt.Fprint(c, "220 ready\r\n")
	if _, err := c.Read(make([]byte, 1)); err != nil {
		t.Errorf("Tell returned only after the mailer had given up: %v", err)
	}
}

// An address without @ is a mailbox of the mail server, and the sender's one of this host.
func TestMailboxWithoutHost(t *testing.T) {
	host, err := os.Hostname()
	hosttest.Must(t, err)
	str := func(s string) config.Value[string] { return config.Value[string]{V: s, Set: true} }
	for server, want := range map[string]string{"127.0.0.1": "root@localhost", "::1": "root@localhost",
		"mx.example.com": "root@mx.example.com", "192.0.2.25:587": "root@[192.0.2.25]"} {
		p := PostboxOf(config.Global{SMTPServer: str(server), NotificationEmailFrom: str("lb"),
			NotificationEmail: []config.Value[string]{str("root")}})
		if got := p.To()[0]; got != want || p.from != "lb@"+host {
			t.Errorf("%s: to %s from %s, want %s", server, got, p.from, want)
		}
		if _, err := mail.ParseAddress(want); err != nil {
			t.Error(err)
		}
	}
}

// A password goes to the server whose certificate is right, and to nobody else.
func TestMailPassword(t *testing.T) {
	web := httptest.NewUnstartedServer(nil) // for its certificate, which names 127.0.0.1
	web.StartTLS()
	defer web.Close()
	trusted := x509.NewCertPool()
	trusted.AddCert(web.Certificate())
	login := "AUTH PLAIN " + base64.StdEncoding.EncodeToString([]byte("\x00lb\x00s3cr3t"))
	for _, tt := range []struct {
		name  string
		tls   *tls.Config
		roots *x509.CertPool
		err   string // "": the mail is delivered
	}{
		{"right certificate", web.TLS, trusted, ""},
		{"certificate of somebody else", web.TLS, x509.NewCertPool(), "certificate"},
		{"no TLS", nil, trusted, "STARTTLS"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := hosttest.NewSMTP(t, "127.0.0.1:0", 0)
			s.Tls = tt.tls
			to := Postbox{server: s.Ln.Addr().String(), from: "lb@example.com",
				to:   []string{"ops@example.com"},
				helo: "lb", timeout: 10 * time.Second,
				user: "lb", pass: "s3cr3t", roots: tt.roots}
			_, err := to.Send(t.Context(), Mail{Subject: "x", Text: "y\n", Time: time.Now()})
			if got := fmt.Sprint(s.All()); (err == nil) != (tt.err == "") || tt.err == "" &&
				!strings.Contains(got, login) {
				t.Errorf("%v, the server got %s", err, got)
			}
			if tt.err != "" && !strings.Contains(fmt.Sprint(err), tt.err) {
				t.Errorf("%v, want %q", err, tt.err)
			}
			if strings.Contains(s.Heard(), "AUTH") && tt.err != "" {
				t.Errorf("the password was sent: %s", s.Heard())
			}
		})
	}
}

// TestMailQueueIsBounded: a server that never answers costs neither memory nor a moment at the end.
func TestMailQueueIsBounded(t *testing.T) {
	ln, err := net.Listen("tcp4", "127.0.0.1:0") // accepts by the kernel, says nothing
	hosttest.Must(t, err)
	defer func() { _ = ln.Close() }()
	log := &hosttest.LogBuffer{}
	m := NewMailer(log.Logger(), func(error) {})
	m.Configure(config.Global{SMTPServer: config.Value[string]{V: ln.Addr().String()},
		SMTPConnectTimeout: config.Value[time.Duration]{V: time.Hour},
		NotificationEmail:  []config.Value[string]{{V: "ops@example.com"}}})
	for n := range 5 * mailQueue {
		m.Tell(node.Notify{Kind: "INSTANCE", Name: fmt.Sprint("V", n), State: "MASTER"})
	}
	if n := m.waiting(); n != mailQueue {
		t.Errorf("%d wait", n)
	}
	poll.Returns(t, "Close", func() { m.Close(100 * time.Millisecond) })
	if !strings.Contains(log.String(), "mails were not sent before shutdown") {
		t.Error(log)
	}
}

// TestFifo: keepalived's lines, for a reader that comes late; a full pipe loses lines and says so;
// a file is left alone.
func TestFifo(t *testing.T) {
	dir := t.TempDir()
	path, file := filepath.Join(dir, "notify"), filepath.Join(dir, "file")
	hosttest.Must(t, os.WriteFile(file, []byte("precious"), 0o600))
	troubles := map[string]error{}
	f := &Fifos{Trouble: func(k string, err error) { troubles[k] = err }}
	fifo := func(p string) config.Fifo { return config.Fifo{Path: config.Value[string]{V: p, Set: true}} }
	f.Configure([]config.Fifo{fifo(path), fifo(file)})
	if err := troubles["notify_fifo "+file]; err == nil || !strings.Contains(err.Error(), "not a named pipe") {
		t.Errorf("an ordinary file: %v", err)
	}
	f.Write(node.Notify{Kind: "INSTANCE", Name: "VI_1", State: "MASTER", Priority: 100})
	f.Write(node.Notify{Kind: "GROUP", Name: "G", State: "MASTER"})
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_NONBLOCK, 0)
	hosttest.Must(t, err)
	defer func() { _ = unix.Close(fd) }()
	buf := make([]byte, 1<<20)
	n, err := unix.Read(fd, buf)
	if got := string(buf[:max(n, 0)]); err != nil ||
		got != "INSTANCE \"VI_1\" MASTER 100\nGROUP \"G\" MASTER 0\n" {
		t.Errorf("%q %v", got, err)
	}
	for range 10000 {
		f.Write(node.Notify{Kind: "INSTANCE", Name: "VI_1", State: "BACKUP", Priority: 100})
	}
	if err := troubles["notify_fifo "+path]; err == nil || !strings.Contains(err.Error(), "no process reads") {
		t.Errorf("a full pipe: %v", err)
	}
	if _, err := unix.Read(fd, buf); err != nil {
		t.Error(err)
	}
	f.Configure([]config.Fifo{fifo(path)}) // the same goes on
	f.Write(node.Notify{Kind: "INSTANCE", Name: "VI_1", State: "FAULT", Priority: 100})
	if err := troubles["notify_fifo "+path]; err != nil {
		t.Errorf("read again: %v", err)
	}
	f.Close()
	if _, err := os.Stat(path); !os.IsNotExist(err) {
		t.Errorf("the pipe is left behind: %v", err)
	}
	if hosttest.ReadAll(file) != "precious" {
		t.Error("a file was written to")
	}
}

// Mail that was given up in the configuration is dropped at once, and then nothing is wrong any
// more.
func TestMailIsGivenUp(t *testing.T) {
	troubles := make(chan error, 100)
	m := newMailer((&hosttest.LogBuffer{}).Logger(), time.Hour, func(err error) { troubles <- err })
	defer m.Close(0)
	m.Configure(config.Global{SMTPServer: config.Value[string]{V: "127.0.0.1:1"},
		NotificationEmail: []config.Value[string]{{V: "ops@example.com"}}})
	m.Tell(node.Notify{Kind: "INSTANCE", Name: "VI_1", State: "MASTER"})
	if err := <-troubles; err == nil || errors.Is(err, ErrDropped) {
		t.Fatalf("sent to nobody: %v", err)
	}
	m.Configure(config.Global{})
	for !errors.Is(<-troubles, ErrDropped) {
	}
}

// Mail that is too old for anybody is dropped, and then nothing is wrong any more.
func TestMailIsDropped(t *testing.T) {
	troubles := make(chan error, 100)
	m := newMailer((&hosttest.LogBuffer{}).Logger(), time.Millisecond, func(err error) { troubles <- err })
	defer m.Close(0)
	m.Configure(config.Global{SMTPServer: config.Value[string]{V: "127.0.0.1:1"}})
	m.Tell(node.Notify{Kind: "INSTANCE", Name: "VI_1", State: "MASTER"})
	if err := <-troubles; err == nil || errors.Is(err, ErrDropped) {
		t.Fatalf("sent to nobody: %v", err)
	}
	m.mu.Lock()
	m.queue[0].at = time.Now().Add(-2 * mailAge)
	m.mu.Unlock()
	for !errors.Is(<-troubles, ErrDropped) {
	}
}
