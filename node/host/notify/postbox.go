package notify

import (
	"bytes"
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	netmail "net/mail"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	mail "github.com/wneessen/go-mail"

	"quorate/config"
)

// Postbox is where a configuration has mail go.
type Postbox struct {
	server  string // host:port
	from    string
	to      []string
	router  string
	helo    string
	user    string // smtp_auth; empty: none
	pass    string
	roots   *x509.CertPool // whom to believe; nil: whom the host believes
	timeout time.Duration

	implicitTLS bool     // port 465 (RFC 8314 3.3)
	host        string   // this host's name, if helo or from contains it by default
	bare        []string // the addresses that the configuration gives without a domain
	state       *RelayState
}

// Mail is what to send.
type Mail struct {
	Subject, Text string // lines end with \n
	Time          time.Time
	Program       string // for the header X-Mailer
}

// PostboxOf reads the settings.
func PostboxOf(g config.Global) Postbox {
	t := Postbox{server: g.SMTPServer.V, from: g.NotificationEmailFrom.V, router: g.RouterID.V,
		helo: g.SMTPHelo.V, timeout: g.SMTPConnectTimeout.V,
		user: g.SMTPUser.V, pass: g.SMTPPassword.V}
	if _, _, err := net.SplitHostPort(t.server); err != nil {
		t.server = net.JoinHostPort(t.server, "25")
	}
	t.implicitTLS = strings.HasSuffix(t.server, ":465")
	for _, a := range append([]config.Value[string]{g.NotificationEmailFrom}, g.NotificationEmail...) {
		if a.V != "" && !strings.Contains(a.V, "@") {
			t.bare = append(t.bare, a.V)
		}
	}
	for _, a := range g.NotificationEmail {
		t.to = append(t.to, mailbox(a.V, hostPart(t.server)))
	}
	host, _ := os.Hostname()
	if t.helo == "" || !strings.Contains(t.from, "@") {
		t.host = host
	}
	t.router, t.helo = cmp.Or(t.router, host), cmp.Or(t.helo, host)
	t.from = mailbox(cmp.Or(t.from, "keepalived"), host)
	if t.timeout <= 0 {
		t.timeout = 30 * time.Second
	}
	return t
}

// mailbox completes an address without @, such as "root".
func mailbox(address, host string) string {
	if strings.Contains(address, "@") {
		return address
	}
	return address + "@" + host
}

// hostPart is what stands behind the @ of the mailboxes that a mail server has itself: it completes
// "root" as it likes, which is what keepalived gives it, but the library wants a host (RFC 5321 4.1.3).
func hostPart(server string) string {
	host, _, _ := net.SplitHostPort(server)
	switch ip, err := netip.ParseAddr(host); {
	case err != nil:
		return host
	case ip.IsLoopback():
		return "localhost"
	}
	return "[" + host + "]"
}

// To are the addresses.
func (t Postbox) To() []string { return t.to }

// Server is host and port.
func (t Postbox) Server() string { return t.server }

// Only is the same for one of the addresses.
func (t Postbox) Only(address string) Postbox {
	t.to = []string{address}
	return t
}

// WithState returns a Postbox that shares what it learns about the server through state.
func (t Postbox) WithState(state *RelayState) Postbox {
	t.state = state
	return t
}

// requiresTLS reports whether the configuration asks for TLS, by smtp_auth or by the port.
func (t Postbox) requiresTLS() bool { return t.user != "" || t.implicitTLS }

// Send delivers one mail and returns the server's answer. It uses STARTTLS where that is offered, and
// falls back to keepalived's plain SMTP if EHLO or STARTTLS fails, unless the configuration asks for
// TLS. A password is sent only over TLS, to a server with a valid certificate.
func (t Postbox) Send(ctx context.Context, m Mail) (answer string, err error) {
	t.state = cmp.Or(t.state, NewRelayState(slog.New(slog.DiscardHandler)))
	t = t.qualified(ctx, t.state.canonicalName)
	content, err := t.compose(m)
	if err != nil {
		return "", err
	}
	send := func(open func(context.Context) (*smtpSession, error)) (string, error) {
		s, err := open(ctx)
		if err != nil {
			return "", err
		}
		defer s.quit()
		answer, skipped, err := s.transfer(t.envelope(), content, time.Since(m.Time))
		if err != nil {
			return "", err
		}
		for _, err := range skipped {
			t.state.log.Warn("mail was not sent to one of its recipients", "server", t.server, "error", err)
			answer += fmt.Sprintf(" (skipped %v)", err)
		}
		return answer, nil
	}
	if !t.requiresTLS() && t.state.needsPlain(t.server) {
		if answer, err = send(t.openPlain); err != nil {
			t.state.renegotiate(false) // the server may require TLS by now
		}
		return answer, err
	}
	answer, err = send(t.openExtended)
	var negotiation negotiationError
	if !errors.As(err, &negotiation) || ctx.Err() != nil {
		t.state.renegotiate(err == nil)
		return answer, err
	}
	if answer, err = send(t.openPlain); err != nil {
		return "", fmt.Errorf("%w (this was a retry without TLS; the first attempt failed at EHLO "+
			"or STARTTLS: %s)", err, negotiation.Error())
	}
	t.state.fellBack(t.server, negotiation)
	return answer + " (sent in plain text because EHLO or STARTTLS failed)", nil
}

// qualified replaces a short host name in the default HELO name and sender with the canonical name.
// keepalived does the same, and many relays reject names without a domain.
func (t Postbox) qualified(ctx context.Context, canonical func(context.Context, string) (string, error)) Postbox {
	if t.host == "" || strings.Contains(t.host, ".") {
		return t
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	name, err := canonical(ctx, t.host)
	if name = strings.TrimSuffix(name, "."); err != nil || !strings.Contains(name, ".") {
		return t
	}
	if t.helo == t.host {
		t.helo = name
	}
	if user, ok := strings.CutSuffix(t.from, "@"+t.host); ok {
		t.from = user + "@" + name
	}
	return t
}

func (t Postbox) envelope() envelope {
	e := envelope{from: t.spellings(t.from)}
	for _, to := range t.to {
		e.to = append(e.to, t.spellings(to))
	}
	return e
}

// spellings lists the envelope forms of an address. If the domain was added by mailbox, the second
// form is the bare name that keepalived sends.
func (t Postbox) spellings(address string) []string {
	if user, _, _ := strings.Cut(address, "@"); slices.Contains(t.bare, user) &&
		(address == t.from || address == mailbox(user, hostPart(t.server))) {
		return []string{address, user}
	}
	if a, err := netmail.ParseAddress(address); err == nil {
		a.Name = ""
		address = a.String()
	}
	return []string{strings.Trim(address, "<>")}
}

// compose returns the headers and the body. The body is 7-bit text, which needs no SMTP extension.
func (t Postbox) compose(m Mail) ([]byte, error) {
	const maxLine = 998 // RFC 5322 2.1.1

	encoding, part := mail.EncodingUSASCII, mail.NoEncoding // readable lines, as from keepalived
	if !isASCII(m.Text) ||
		slices.ContainsFunc(strings.Split(m.Text, "\n"), func(line string) bool { return len(line) > maxLine }) {
		encoding, part = mail.EncodingQP, mail.EncodingQP
	}
	msg := mail.NewMsg(mail.WithEncoding(encoding))
	// The server decides whether an address is valid: keepalived passes on any text.
	if msg.From(t.from) != nil {
		msg.SetGenHeader("From", t.from)
	}
	if msg.To(t.to...) != nil {
		msg.SetGenHeader("To", strings.Join(t.to, ", "))
	}
	if unusual := func(r rune) bool { return r < ' ' || r > '~' }; len(m.Subject) < maxLine-len("Subject: ") &&
		!strings.ContainsFunc(m.Subject, unusual) && !strings.Contains(m.Subject, "=?") {
		msg.SetGenHeaderPreformatted(mail.HeaderSubject, m.Subject) // unfolded, for filters that read one line
	} else {
		msg.Subject(m.Subject)
	}
	msg.SetDateWithValue(m.Time)
	msg.SetGenHeader(mail.HeaderXMailer, m.Program)
	msg.SetBodyString(mail.TypeTextPlain, strings.ReplaceAll(m.Text, "\n", "\r\n"),
		mail.WithPartEncoding(part))
	var content bytes.Buffer
	_, err := msg.WriteTo(&content)
	return content.Bytes(), err
}
