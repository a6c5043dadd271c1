package notify

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/textproto"
	"strconv"
	"strings"
	"time"

	mail "github.com/wneessen/go-mail"

	"quorate/internal/base/ownaddr"
)

const (
	// negotiationTimeout bounds EHLO and STARTTLS when plain SMTP is available as a fallback.
	negotiationTimeout = 10 * time.Second
	// deferralWait is how long a mail waits for a recipient that the server defers (4xx) before it
	// is sent to the other recipients only.
	deferralWait = 5 * time.Minute
	// maxReplyLines bounds a multi-line reply. A line is limited to the size of the read buffer.
	maxReplyLines = 100
)

// ErrMailRejected means that the server permanently rejected the content of one mail. It may still
// accept other mails.
var ErrMailRejected = errors.New("the server rejected the mail")

// negotiationError is a failure of EHLO or STARTTLS that plain SMTP may not have.
type negotiationError struct{ error }

func (e negotiationError) Unwrap() error { return e.error }

// smtpSession is a connection that is ready for MAIL FROM.
//
// The mail library negotiates TLS and authentication. The transaction is written here, because the
// library needs more than keepalived does: NOOP, RSET, a reply to QUIT, text after each reply code,
// and acceptance of every recipient.
type smtpSession struct {
	conn    net.Conn
	text    *textproto.Conn
	timeout time.Duration // for each command
	utf8    bool          // the server supports SMTPUTF8
	stop    func() bool   // detaches conn from the context
}

// negotiationConn notes the client's first command and starts the negotiation timeout with it.
type negotiationConn struct {
	net.Conn
	timeout time.Duration
	started bool
}

func (c *negotiationConn) Write(p []byte) (int, error) {
	if !c.started {
		c.started = true
		if err := c.SetDeadline(time.Now().Add(c.timeout)); err != nil {
			return 0, err
		}
	}
	return c.Conn.Write(p)
}

func (t Postbox) dial(ctx context.Context) (*smtpSession, error) {
	conn, err := ownaddr.Dialer(t.timeout).DialContext(ctx, "tcp", t.server)
	if err != nil {
		return nil, err
	}
	return &smtpSession{conn: conn, timeout: t.timeout,
		stop: context.AfterFunc(ctx, func() { _ = conn.Close() })}, nil
}

func (s *smtpSession) close() {
	s.stop()
	_ = s.conn.Close()
}

// openPlain starts a session as keepalived does: HELO, no extensions.
func (t Postbox) openPlain(ctx context.Context) (*smtpSession, error) {
	s, err := t.dial(ctx)
	if err != nil {
		return nil, err
	}
	s.text = textproto.NewConn(s.conn)
	if _, err = s.reply(2); err == nil {
		_, err = s.command(2, "HELO "+t.helo)
	}
	if err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

// openExtended starts a session with EHLO, and with TLS and authentication as configured.
func (t Postbox) openExtended(ctx context.Context) (*smtpSession, error) {
	host, _, err := net.SplitHostPort(t.server)
	if err != nil {
		return nil, err
	}
	s, err := t.dial(ctx)
	if err != nil {
		return nil, err
	}
	// Without a password any certificate is better than plain text (RFC 7435).
	tlsConfig := &tls.Config{InsecureSkipVerify: t.user == "", ServerName: host, RootCAs: t.roots,
		MinVersion: tls.VersionTLS12}
	optional := &negotiationConn{Conn: s.conn, timeout: min(t.timeout, negotiationTimeout)}
	conn, policy := s.conn, mail.TLSOpportunistic
	switch {
	case t.implicitTLS:
		conn = tls.Client(conn, tlsConfig)
	case t.user != "":
		policy = mail.TLSMandatory
	default:
		conn = optional
	}
	options := []mail.Option{mail.WithTimeout(t.timeout), mail.WithHELO(t.helo), mail.WithTLSPolicy(policy),
		mail.WithTLSConfig(tlsConfig),
		mail.WithDialContextFunc(func(context.Context, string, string) (net.Conn, error) { return conn, nil })}
	if t.user != "" {
		options = append(options, mail.WithSMTPAuth(mail.SMTPAuthAutoDiscover), mail.WithUsername(t.user),
			mail.WithPassword(t.pass))
	}
	client, err := mail.NewClient(host, options...)
	if err != nil {
		s.close()
		return nil, err
	}
	c, err := client.DialToSMTPClientWithContext(ctx)
	if err != nil {
		s.close()
		var oddGreeting textproto.ProtocolError
		if !t.requiresTLS() && (optional.started || errors.As(err, &oddGreeting)) {
			err = negotiationError{err}
		}
		return nil, err
	}
	s.text = c.Text
	s.utf8, _ = c.Extension("SMTPUTF8")
	return s, nil
}

// command sends a line and returns the text of the reply, whose code must be in the given class.
func (s *smtpSession) command(class int, line string) (string, error) {
	if strings.ContainsAny(line, "\r\n") {
		return "", fmt.Errorf("the SMTP command %q contains a line break", line)
	}
	if err := s.conn.SetDeadline(time.Now().Add(s.timeout)); err != nil {
		return "", err
	}
	if err := s.text.PrintfLine("%s", line); err != nil {
		return "", err
	}
	return s.reply(class)
}

// reply reads one reply. Like keepalived, it takes the code from the last line and needs no text.
func (s *smtpSession) reply(class int) (string, error) {
	if err := s.conn.SetDeadline(time.Now().Add(s.timeout)); err != nil {
		return "", err
	}
	for range maxReplyLines {
		raw, err := s.text.R.ReadSlice('\n')
		switch {
		case errors.Is(err, io.EOF):
			return "", errors.New("the server closed the connection")
		case errors.Is(err, bufio.ErrBufferFull):
			return "", errors.New("the server's reply is too long")
		case err != nil:
			return "", err
		}
		line := strings.TrimRight(string(raw), "\r\n")
		if len(line) > 3 && line[3] == '-' {
			continue
		}
		code, err := strconv.Atoi(line[:min(len(line), 3)])
		if err != nil || code < 100 {
			return "", errors.New("the server's reply is not valid SMTP")
		}
		text := strings.TrimSpace(line[3:])
		if code/100 != class {
			return "", &textproto.Error{Code: code, Msg: text}
		}
		return text, nil
	}
	return "", errors.New("the server's reply is too long")
}

// replyClass is the first digit of the reply code in err, or 0 if err is not a reply.
func replyClass(err error) int {
	var reply *textproto.Error
	if errors.As(err, &reply) {
		return reply.Code / 100
	}
	return 0
}

// envelope is the sender and the recipients of a mail. Each is a list of spellings to try.
type envelope struct {
	from []string
	to   [][]string
}

// offer sends MAIL FROM or RCPT TO with one spelling after another until the server stops rejecting it.
func (s *smtpSession) offer(verb string, spellings []string, parameters string) (err error) {
	for _, address := range spellings {
		if _, err = s.command(2, verb+":<"+address+">"+parameters); replyClass(err) != 5 {
			break
		}
	}
	if err != nil {
		return fmt.Errorf("%s:<%s>: %w", verb, spellings[0], err)
	}
	return nil
}

// transfer sends one mail of the given age. It succeeds if at least one recipient gets the mail, and
// returns the errors of the others.
func (s *smtpSession) transfer(e envelope, content []byte, age time.Duration) (answer string, skipped []error, err error) {
	parameters := ""
	if s.utf8 && !isASCII(fmt.Sprint(e.from, e.to)) {
		parameters = " SMTPUTF8"
	}
	if err := s.offer("MAIL FROM", e.from, parameters); err != nil {
		return "", nil, err
	}
	for _, to := range e.to {
		switch err := s.offer("RCPT TO", to, ""); {
		case err == nil:
		case replyClass(err) == 5, replyClass(err) == 4 && age >= deferralWait:
			skipped = append(skipped, err)
		default:
			return "", nil, err
		}
	}
	if len(skipped) > 0 && len(skipped) == len(e.to) {
		return "", nil, skipped[0]
	}
	if _, err := s.command(3, "DATA"); err != nil {
		return "", nil, fmt.Errorf("DATA: %w", err)
	}
	w := s.text.DotWriter()
	if _, err := w.Write(content); err != nil {
		return "", nil, err
	}
	if err := w.Close(); err != nil {
		return "", nil, err
	}
	if answer, err = s.reply(2); replyClass(err) == 5 {
		err = fmt.Errorf("%w: %w", ErrMailRejected, err)
	}
	return answer, skipped, err
}

// quit ends the session. The outcome of the mail does not depend on the reply.
func (s *smtpSession) quit() {
	s.timeout = min(s.timeout, time.Second)
	_, _ = s.command(2, "QUIT")
	s.close()
}

func isASCII(text string) bool {
	return !strings.ContainsFunc(text, func(r rune) bool { return r >= 0x80 })
}
