package messenger

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"quorate/agent/alert"
	"quorate/agent/webhook"
	"quorate/internal/pulse"
	"quorate/node/host/notify"
)

const (
	retryMin = time.Second
	retryMax = 5 * time.Minute
	tooOld   = 12 * time.Hour // then a message is news no more
	maxQueue = 100
	refusals = 5 // of one message: others may pass
)

// receiver is somebody who gets messages.
type receiver struct {
	name  string // as it may be shown: "mail to ops@example.com", "slack hooks.slack.com"
	place int    // in the configuration, which all directors have
	key   string // tells it from others; it has passwords
	hook  bool
	wants func(alert.Alert) bool
	send  func(context.Context, alert.Message) (answer string, err error)
}

// wireName identifies the receiver in a Letter. Directors of all versions compare it, so it keeps
// its original spelling.
func (r receiver) wireName() string { return strings.Replace(r.name, " via ", " by ", 1) }

// receivers are those of a configuration. For a test, each address is one.
func receivers(r *alert.Rules, policy *notify.Policy, each bool) (list []receiver) {
	if r.HasMail() {
		box := notify.PostboxOf(r.Global)
		boxes := []notify.Postbox{box}
		if each {
			boxes = nil
			for _, to := range box.To() {
				boxes = append(boxes, box.Only(to))
			}
		}
		for _, b := range boxes {
			list = append(list, receiver{place: len(list), name: "mail to " + strings.Join(b.To(), ", ") + " via " + b.Server(),
				key: fmt.Sprintf("mail %+v", b), wants: r.Mails,
				send: func(ctx context.Context, m alert.Message) (string, error) {
					return b.Send(ctx, notify.Mail{Subject: m.Title(), Text: m.Text(), Time: m.Time,
						Program: "quorate"})
				}})
		}
	}
	for _, h := range r.Webhooks {
		key, _ := json.Marshal(h) // plain fields: it always has one
		list = append(list, receiver{place: len(list), name: h.Kind + " " + h.Host(), key: string(key), hook: true,
			wants: func(a alert.Alert) bool { return h.Wants(a.Severity) },
			send: func(ctx context.Context, m alert.Message) (string, error) {
				return webhook.Send(ctx, h, m, policy)
			}})
	}
	return list
}

// letter is a message on its way to a receiver.
type letter struct {
	id int
	m  alert.Message
}

// outcome is what came of a letter, or of one attempt.
type outcome struct {
	from   *outbox
	id     int
	answer string
	err    error  // of an attempt by this director; it goes on unless last
	by     string // another director has delivered it
	last   bool   // nobody tries again
}

// outbox has the letters for one receiver, in their order.
type outbox struct {
	receiver
	letters chan letter
	stop    context.CancelFunc
	others  relay
	wrong   error  // what keeps this director from it; Messenger's
	by      string // the director that delivers meanwhile; empty: none does
}

// relay has another director deliver a letter, and says which one has; empty: none could.
type relay func(context.Context, receiver, alert.Message) (answer, by string)

// open begins to deliver. say hears of each outcome.
func open(ctx context.Context, r receiver, others relay, say func(outcome)) *outbox {
	ctx, cancel := context.WithCancel(ctx)
	o := &outbox{receiver: r, letters: make(chan letter, maxQueue), stop: cancel, others: others}
	go func() {
		for {
			select {
			case <-ctx.Done():
				return
			case l := <-o.letters:
				o.deliver(ctx, l, say)
			}
		}
	}()
	return o
}

func (o *outbox) deliver(ctx context.Context, l letter, say func(outcome)) {
	pause := retryMin
	for n := 1; ; n++ {
		answer, err := o.send(ctx, l.m)
		if ctx.Err() != nil {
			return
		}
		by := ""
		if err != nil {
			if answer, by = o.others(ctx, o.receiver, l.m); ctx.Err() != nil {
				return
			}
		}
		var no webhook.Refused
		last := err == nil || by != "" || time.Since(l.m.Time) > tooOld || errors.As(err, &no) && n >= refusals
		say(outcome{from: o, id: l.id, answer: answer, err: err, by: by, last: last})
		if last {
			return
		}
		if !pulse.Sleep(ctx, pause) {
			return
		}
		pause = min(2*pause, retryMax)
	}
}

// least is what an answer says in one line.
func least(answer string) string {
	answer, _, _ = strings.Cut(strings.TrimSpace(answer), "\n")
	return answer
}
