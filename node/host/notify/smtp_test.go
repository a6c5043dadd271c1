package notify

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"quorate/config"
	"quorate/node"
	"quorate/node/host/hosttest"
)

const fallbackLog = "sending mail in plain text"

// replies overrides the reply to each command that starts with a key. The key "greeting" is special.
type replies map[string]string

func (r replies) quirk(line string) string {
	if line == "" {
		return r["greeting"]
	}
	for prefix, reply := range r {
		if strings.HasPrefix(line, prefix) {
			return reply
		}
	}
	return ""
}

// relay starts a server that offers STARTTLS up to the given TLS version.
func relay(t *testing.T, maxTLS uint16, r replies) *hosttest.SMTPServer {
	web := httptest.NewUnstartedServer(nil) // for its certificate
	web.StartTLS()
	web.Close()
	s := hosttest.NewSMTP(t, "127.0.0.1:0", 0)
	s.Tls = &tls.Config{Certificates: web.TLS.Certificates, MinVersion: tls.VersionTLS10, MaxVersion: maxTLS}
	s.SetQuirk(r.quirk)
	return s
}

func mailSettings(s *hosttest.SMTPServer, to ...string) config.Global {
	str := func(s string) config.Value[string] { return config.Value[string]{V: s, Set: true} }
	g := config.Global{SMTPServer: str(s.Ln.Addr().String()), NotificationEmailFrom: str("lb@example.com"),
		SMTPHelo: str("lb.example.com"), SMTPConnectTimeout: config.Value[time.Duration]{V: 2 * time.Second}}
	for _, address := range to {
		g.NotificationEmail = append(g.NotificationEmail, str(address))
	}
	return g
}

func testMail() Mail { return Mail{Subject: "x", Text: "y\n", Time: time.Now()} }

// brokenTLS are relays that offer STARTTLS and then fail it.
var brokenTLS = map[string]struct {
	maxTLS  uint16
	replies replies
}{
	"454":               {0, replies{"STARTTLS": "454 TLS not available"}},
	"TLS 1.0 only":      {tls.VersionTLS10, nil},
	"dropped handshake": {0, replies{"STARTTLS": "220 go on\r\n" + hosttest.SMTPDrop}},
	"hanging handshake": {0, replies{"STARTTLS": "220 go on\r\n" + hosttest.SMTPSilent}},
}

// deliverThree checks that a Mailer delivers three mails exactly once and without a failed attempt.
// It returns the log.
func deliverThree(t *testing.T, s *hosttest.SMTPServer, to ...string) string {
	t.Helper()
	log, results := &hosttest.LogBuffer{}, make(chan error, 100)
	m := newMailer(log.Logger(), time.Hour, func(err error) { results <- err })
	defer m.Close(0)
	m.Configure(mailSettings(s, to...))
	for n := range 3 {
		m.Tell(node.Notify{Kind: "INSTANCE", Name: fmt.Sprint("VI_", n), State: "MASTER"})
		if err := <-results; err != nil {
			t.Fatalf("%v\n%s", err, s.Heard())
		}
	}
	hosttest.Eventually(t, 5*time.Second, func() bool { return len(s.All()) == 3 }, s.Heard)
	return log.String()
}

func TestBrokenSTARTTLSFallsBack(t *testing.T) {
	for name, tt := range brokenTLS {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := relay(t, tt.maxTLS, tt.replies)
			if log := deliverThree(t, s, "ops@example.com"); strings.Count(log, fallbackLog) != 1 {
				t.Errorf("the fallback must be logged once:\n%s", log)
			}
			if n := strings.Count(s.Heard(), "STARTTLS"); n != 1 {
				t.Errorf("STARTTLS was tried %d times, want once", n)
			}
		})
	}
}

func TestNoFallbackIfTLSIsRequired(t *testing.T) {
	for name, tt := range brokenTLS {
		for how, require := range map[string]func(*Postbox){
			"smtp_auth": func(p *Postbox) { p.user, p.pass = "lb", "s3cr3t" },
			"port 465":  func(p *Postbox) { p.implicitTLS = true },
		} {
			t.Run(name+"/"+how, func(t *testing.T) {
				t.Parallel()
				s := relay(t, tt.maxTLS, tt.replies)
				// An earlier configuration without TLS has already fallen back.
				state := NewRelayState((&hosttest.LogBuffer{}).Logger())
				state.fellBack(s.Ln.Addr().String(), errors.New("454"))
				p := PostboxOf(mailSettings(s, "ops@example.com")).WithState(state)
				require(&p)
				_, err := p.Send(t.Context(), testMail())
				if heard := s.Heard(); err == nil || strings.Contains(heard, "MAIL FROM") ||
					strings.Contains(heard, "AUTH") {
					t.Errorf("error %v, the server got:\n%s", err, heard)
				}
			})
		}
	}
}

// These relays accept keepalived's dialogue: HELO, MAIL, RCPT, DATA, QUIT.
func TestRelaysThatAcceptKeepalived(t *testing.T) {
	for name, tt := range map[string]struct {
		replies  replies
		to       string
		fallback bool
	}{
		"working STARTTLS":      {},
		"EHLO refused":          {replies: replies{"EHLO": "502 unknown command"}},
		"EHLO drops":            {replies: replies{"EHLO": hosttest.SMTPDrop}, fallback: true},
		"EHLO hangs":            {replies: replies{"EHLO": hosttest.SMTPSilent}, fallback: true},
		"greeting without text": {replies: replies{"greeting": "220"}, fallback: true},
		"multi-line greeting":   {replies: replies{"greeting": "220-one\r\n220-two\r\n220 ****"}},
		"replies without text":  {replies: replies{"MAIL": "250", "RCPT": "250", "DATA": "354", ".": "250"}},
		"no NOOP or RSET":       {replies: replies{"NOOP": "502 no", "RSET": "502 no"}},
		"no reply to QUIT":      {replies: replies{"QUIT": hosttest.SMTPDrop}},
		"extensions that fail": {replies: replies{"EHLO": "250-x\r\n250-8BITMIME\r\n250 SMTPUTF8",
			"MAIL FROM:<lb@example.com> ": "555 unsupported option"}},
		"only the bare name is known": {replies: replies{"RCPT TO:<root@": "550 relaying denied"}, to: "root"},
		"address outside RFC 5322":    {to: "ops.@example.com"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, to := relay(t, 0, tt.replies), "ops@example.com"
			if tt.to != "" {
				to = tt.to
			}
			if log := deliverThree(t, s, to); strings.Contains(log, fallbackLog) != tt.fallback {
				t.Errorf("want fallback %v, the log has:\n%s", tt.fallback, log)
			}
			if got := s.All()[0]; !strings.Contains(got, "RCPT TO:<"+to+">") || !strings.Contains(got, "\nTo: ") {
				t.Errorf("the mail does not name %s:\n%s", to, got)
			}
		})
	}
}

func TestRelayRequiresTLSAfterFallback(t *testing.T) {
	s := relay(t, 0, replies{"STARTTLS": "454 no certificate"})
	p := PostboxOf(mailSettings(s, "ops@example.com")).WithState(NewRelayState((&hosttest.LogBuffer{}).Logger()))
	_, err := p.Send(t.Context(), testMail())
	hosttest.Must(t, err)
	s.SetQuirk(replies{"HELO": "530 must issue STARTTLS first"}.quirk)
	if _, err := p.Send(t.Context(), testMail()); err == nil {
		t.Fatal("the relay accepted plain text")
	}
	_, err = p.Send(t.Context(), testMail())
	hosttest.Must(t, err)
	if got := s.All()[1]; !strings.Contains(got, "STARTTLS") {
		t.Errorf("the retry did not use TLS:\n%s", got)
	}
}

func TestOneRejectedRecipient(t *testing.T) {
	s := relay(t, 0, replies{"RCPT TO:<gone@": "550 no such user"})
	if log := deliverThree(t, s, "gone@example.com", "ops@example.com"); !strings.Contains(log, "gone@example.com") {
		t.Errorf("the log does not name the recipient:\n%s", log)
	}
	_, err := PostboxOf(mailSettings(s, "gone@example.com")).Send(t.Context(), testMail())
	if !strings.Contains(fmt.Sprint(err), "no such user") {
		t.Errorf("with no accepted recipient: %v", err)
	}
}

func TestOneDeferredRecipient(t *testing.T) {
	s := relay(t, 0, replies{"RCPT TO:<full@": "452 mailbox full"})
	p, m := PostboxOf(mailSettings(s, "ops@example.com", "full@example.com")), testMail()
	if _, err := p.Send(t.Context(), m); err == nil || len(s.All()) > 0 {
		t.Fatalf("a new mail must wait for the recipient: %v", err)
	}
	m.Time = m.Time.Add(-deferralWait)
	if answer, err := p.Send(t.Context(), m); err != nil || !strings.Contains(answer, "full@example.com") {
		t.Errorf("an old mail must reach the others: %q, %v", answer, err)
	}
}

func TestRejectedMailDoesNotBlockTheQueue(t *testing.T) {
	s, ends := relay(t, 0, nil), 0
	s.SetQuirk(func(line string) string {
		if line == "." {
			if ends++; ends <= mailRejections {
				return "554 looks like spam"
			}
		}
		return ""
	})
	m := newMailer((&hosttest.LogBuffer{}).Logger(), time.Millisecond, func(error) {})
	defer m.Close(0)
	m.Configure(mailSettings(s, "ops@example.com"))
	m.Tell(node.Notify{Kind: "INSTANCE", Name: "VI_1", State: "MASTER"})
	m.Tell(node.Notify{Kind: "INSTANCE", Name: "VI_2", State: "MASTER"})
	hosttest.Eventually(t, 10*time.Second, func() bool { return len(s.All()) > 0 }, s.Heard)
	if got := s.All()[0]; !strings.Contains(got, "VI_2") {
		t.Errorf("the first accepted mail is:\n%s", got)
	}
}

func TestLongLinesAreFolded(t *testing.T) {
	content, err := Postbox{from: "lb@example.com", to: []string{"ops@example.com"}}.
		compose(Mail{Text: strings.Repeat("x", 2000) + "\n"})
	hosttest.Must(t, err)
	for line := range strings.Lines(string(content)) {
		if len(line) > 1000 {
			t.Errorf("a line has %d bytes", len(line))
		}
	}
}

func TestDefaultNamesAreFullyQualified(t *testing.T) {
	host, err := os.Hostname()
	hosttest.Must(t, err)
	if p := PostboxOf(config.Global{}); p.host != host {
		t.Errorf("the defaults depend on the host name %q, got %q", host, p.host)
	}
	p := Postbox{host: "lb1", helo: "lb1", from: "keepalived@lb1"}.qualified(t.Context(),
		func(_ context.Context, host string) (string, error) { return host + ".example.com.", nil })
	if p.helo != "lb1.example.com" || p.from != "keepalived@lb1.example.com" {
		t.Errorf("HELO %s, sender %s", p.helo, p.from)
	}
}
