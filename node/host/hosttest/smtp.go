package hosttest

import (
	"bufio"
	"cmp"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
)

// SMTPServer takes mail as a server does that is down for the first connections.
type SMTPServer struct {
	Ln   net.Listener
	down int
	Tls  *tls.Config // offers STARTTLS, and behind it AUTH PLAIN

	mu    sync.Mutex
	mails []string // commands and data of each session that delivered one
	lines []string // of all sessions
	quirk func(line string) string
}

// Replies of a quirk that are not sent as text.
const (
	SMTPDrop   = "drop"   // close the connection
	SMTPSilent = "silent" // send nothing from now on
)

// SetQuirk overrides the server's replies. quirk gets each command, "" for the greeting and "." for
// the end of a mail. It returns "" for the usual reply, or a reply that may end with SMTPDrop or
// SMTPSilent.
func (s *SMTPServer) SetQuirk(quirk func(line string) string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.quirk = quirk
}

// override returns the quirk's reply to a line.
func (s *SMTPServer) override(line string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.quirk == nil {
		return ""
	}
	return s.quirk(line)
}

func (s *SMTPServer) session(c net.Conn) {
	defer func() { _ = c.Close() }()
	say := func(text string) { _, _ = fmt.Fprint(c, text+"\r\n") }
	secure := false
	say(cmp.Or(s.override(""), "220 test"))
	var all strings.Builder
	data := false
	r := bufio.NewScanner(c)
	for r.Scan() {
		line := r.Text()
		all.WriteString(line + "\n")
		s.mu.Lock()
		s.lines = append(s.lines, line)
		s.mu.Unlock()
		if data && line != "." {
			continue
		}
		reply := s.override(line)
		switch {
		case data:
			data, reply = false, cmp.Or(reply, "250 taken")
			if reply[0] == '2' {
				s.mu.Lock()
				s.mails = append(s.mails, all.String())
				s.mu.Unlock()
			}
			say(reply)
		case strings.HasSuffix(reply, SMTPDrop):
			_, _ = fmt.Fprint(c, strings.TrimSuffix(reply, SMTPDrop))
			return
		case strings.HasSuffix(reply, SMTPSilent):
			_, _ = fmt.Fprint(c, strings.TrimSuffix(reply, SMTPSilent))
			_, _ = io.Copy(io.Discard, c)
			return
		case reply != "":
			data = strings.HasPrefix(reply, "354")
			say(reply)
		case strings.HasPrefix(line, "EHLO") && s.Tls != nil && !secure:
			say("250-fine\r\n250 STARTTLS")
		case strings.HasPrefix(line, "EHLO") && secure:
			say("250-fine\r\n250 AUTH PLAIN")
		case strings.HasPrefix(line, "AUTH"):
			say("235 welcome")
		case line == "STARTTLS":
			say("220 go on")
			secure, c = true, tls.Server(c, s.Tls)
			r = bufio.NewScanner(c)
		case line == "DATA":
			data = true
			say("354 go on")
		case line == "QUIT":
			say("221 bye")
			return
		default:
			say("250 fine")
		}
	}
}

func (s *SMTPServer) Heard() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return strings.Join(s.lines, "\n")
}

func (s *SMTPServer) All() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return append([]string(nil), s.mails...)
}

// Letters are the mails a server took: who gets them, the headers both daemons have to write, the
// text.
func Letters(s *SMTPServer) (out []string) {
	for _, session := range s.All() {
		var parts []string
		for line := range strings.Lines(session) {
			line = strings.TrimSpace(line)
			name, _, header := strings.Cut(line, ":")
			switch {
			case strings.HasPrefix(line, "=>"):
			case header && slices.Contains([]string{"MAIL FROM", "RCPT TO", "From", "To", "Subject",
				"X-Mailer"}, name):
			default:
				continue
			}
			if name == "From" || name == "To" {
				// both forms are right, RFC 5322 3.4
				line = strings.NewReplacer("<", "", ">", "").Replace(line)
			}
			parts = append(parts, line)
		}
		slices.Sort(parts)
		out = append(out, strings.Join(parts, " | "))
	}
	return out
}
