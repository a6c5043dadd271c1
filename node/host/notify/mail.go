package notify

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"quorate/config"
	"quorate/internal/base/nowait"
	"quorate/node"
)

// Mailer sends notifications by mail, in keepalived's words, beside everything else. What cannot be
// sent is tried again with growing pauses; a queue that is full drops its oldest.
type Mailer struct {
	log     *slog.Logger
	trouble func(error) // of the server, nil when it works again; called from the mailer's goroutine
	retry   time.Duration
	wake    chan struct{}
	changed chan struct{} // the settings
	done    chan struct{}
	cancel  context.CancelFunc
	relay   *RelayState

	mu      sync.Mutex
	to      Postbox
	queue   []letter
	dropped int
}

// letter is a mail that waits.
type letter struct {
	who           string // kind and name
	subject, body string
	at            time.Time
	times         int // the same happened again before it was sent
	rejections    int
}

func (l letter) mail() Mail {
	body := l.body
	if l.times > 1 {
		body += fmt.Sprintf("\n(%d times since %s)", l.times, l.at.Format(time.RFC3339))
	}
	return Mail{Subject: l.subject, Text: body + "\n", Time: l.at, Program: "Keepalived"}
}

const (
	mailQueue    = 100
	mailRetry    = time.Second // the first pause; it doubles
	mailRetryMax = 5 * time.Minute
	mailAge      = 12 * time.Hour // then a mail is news no more
	// mailRejections is how often the server may reject a mail's content before the mail is dropped,
	// so that it does not block the queue.
	mailRejections = 5
)

// ErrDropped says that no mail waits any more, and that the last ones were not sent.
var ErrDropped = errors.New("mails were dropped")

// NewMailer starts a queue; trouble hears what fails, nil when it works again, and ErrDropped.
func NewMailer(log *slog.Logger, trouble func(error)) *Mailer {
	return newMailer(log, mailRetry, trouble)
}

func newMailer(log *slog.Logger, retry time.Duration, trouble func(error)) *Mailer {
	ctx, cancel := context.WithCancel(context.Background())
	m := &Mailer{log: log, trouble: trouble, retry: retry, wake: make(chan struct{}, 1),
		changed: make(chan struct{}, 1), done: make(chan struct{}), cancel: cancel, relay: NewRelayState(log)}
	go m.run(ctx)
	return m
}

// Configure takes the settings of a configuration. What waits is tried with them at once, or
// dropped if there is to be no mail any more.
func (m *Mailer) Configure(g config.Global) {
	t := PostboxOf(g).WithState(m.relay)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.to = t; len(t.to) == 0 || g.SMTPServer.V == "" {
		m.queue = nil
	}
	nowait.Signal(m.changed)
}

// mailWords are the subject and the text about a notification (keepalived 2.2.7, measured).
func mailWords(n node.Notify) (subject, body string) {
	entering := n.Name + " - Entering " + n.State + " state"
	switch {
	case n.Kind == "VS":
		return fmt.Sprintf("Virtualserver %s - %s", n.Name, n.State), "=> " + n.Detail + " <="
	case n.Kind == "RS":
		return fmt.Sprintf("Realserver %s of virtual server %s - %s", n.Name, n.Of, n.State),
			"=> " + n.Detail + " <="
	case n.Kind == "GROUP":
		return "VRRP Group " + entering, "=> All VRRP group instances are now in " + n.State + " state <="
	case n.State == "MASTER":
		return "VRRP Instance " + entering, "=> VRRP Instance is now owning VRRP VIPs <="
	}
	return "VRRP Instance " + entering, "=> VRRP Instance is no longer owning VRRP VIPs <="
}

// Tell queues the mail about a notification. It never waits.
func (m *Mailer) Tell(n node.Notify) {
	m.mu.Lock()
	defer m.mu.Unlock()
	subject, body := mailWords(n)
	subject = "[" + m.to.router + "] " + subject
	who := n.Subject()
	for k := len(m.queue) - 1; k >= 0; k-- {
		if m.queue[k].who == who {
			if m.queue[k].subject == subject { // the last word about it: once is enough
				m.queue[k].times++
				return
			}
			break
		}
	}
	if len(m.queue) >= mailQueue {
		m.queue = m.queue[1:]
		m.dropped++
	}
	m.queue = append(m.queue, letter{who: who, subject: subject, body: body, at: time.Now(), times: 1})
	nowait.Signal(m.wake)
}

// Close gives the queue a last moment.
func (m *Mailer) Close(grace time.Duration) {
	end := time.Now().Add(grace)
	for m.waiting() > 0 && time.Now().Before(end) {
		time.Sleep(10 * time.Millisecond)
	}
	m.cancel()
	select {
	case <-m.done:
	case <-time.After(grace):
	}
	if n := m.waiting(); n > 0 {
		m.log.Warn("mails were not sent before shutdown", "mails", n)
	}
}

func (m *Mailer) waiting() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.queue)
}

func (m *Mailer) run(ctx context.Context) {
	defer close(m.done)
	pause, failing := m.retry, false
	for ctx.Err() == nil {
		m.mu.Lock()
		for len(m.queue) > 0 && time.Since(m.queue[0].at) > mailAge {
			m.queue = m.queue[1:]
			m.dropped++
		}
		var l letter
		some, to, dropped := len(m.queue) > 0, m.to, m.dropped
		if some {
			l = m.queue[0]
		}
		m.dropped = 0
		m.mu.Unlock()
		if dropped > 0 {
			m.log.Warn("mails were dropped: the SMTP server did not accept them in time", "mails", dropped)
		}
		if !some {
			if dropped > 0 || failing {
				failing = false
				m.trouble(ErrDropped)
			}
			select {
			case <-ctx.Done():
			case <-m.wake:
			}
			continue
		}
		if _, err := to.Send(ctx, l.mail()); err != nil {
			if ctx.Err() == nil {
				m.trouble(fmt.Errorf("cannot send mail %q via %s: %w", l.subject, to.server, err))
			}
			failing = true
			if errors.Is(err, ErrMailRejected) && m.rejected(l) {
				m.log.Warn("dropped a mail that the server keeps rejecting",
					"subject", l.subject, "error", err)
				pause = m.retry
				continue
			}
			select {
			case <-ctx.Done():
			case <-time.After(pause):
				pause = min(2*pause, mailRetryMax)
			case <-m.changed:
				pause = m.retry
			}
			continue
		}
		pause, failing = m.retry, false
		m.trouble(nil)
		m.mu.Lock()
		if len(m.queue) > 0 && m.queue[0].at.Equal(l.at) { // it was not dropped meanwhile
			m.queue = m.queue[1:]
		}
		m.mu.Unlock()
	}
}

// rejected counts a rejection of the mail at the head of the queue, and reports whether that has
// dropped the mail.
func (m *Mailer) rejected(l letter) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.queue) == 0 || !m.queue[0].at.Equal(l.at) {
		return false
	}
	if m.queue[0].rejections++; m.queue[0].rejections < mailRejections {
		return false
	}
	m.queue = m.queue[1:]
	return true
}
