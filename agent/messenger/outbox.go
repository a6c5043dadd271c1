package messenger

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"quorate/agent/alert"
	"quorate/agent/webhook"
	"quorate/internal/base/pulse"
	"quorate/node/host/notify"
)

const (
	retryMin = time.Second
	retryMax = 5 * time.Minute
	tooOld   = 12 * time.Hour // then a message is news no more
	refusals = 5              // of one message: others may pass
)

// receiver is somebody who gets messages.
type receiver struct {
	name string // as it may be shown: "mail to ops@example.com", "slack hooks.slack.com"
	// wireName identifies it in a Letter. Directors of all releases compare it, so its spelling is fixed.
	wireName string
	channel  string // inside a sentence: "the slack webhook at hooks.slack.com"
	place    int    // in the configuration, which all directors have
	key      string // tells it from others; it has passwords
	id       string // a digest of the destination, the same on all directors
	hook     bool
	repeats  bool // it forgets open alerts unless they are repeated
	limits   webhook.Limits
	wants    func(alert.Alert) bool
	send     func(context.Context, alert.Message) (answer string, err error)
}

// receivers are those of a configuration. For a test, each address is one.
func receivers(r *alert.Rules, policy *notify.Policy, relay *notify.RelayState, each bool) (list []receiver) {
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
			to := "mail to " + strings.Join(b.To(), ", ")
			name := to + " via " + b.Server()
			list = append(list, receiver{place: len(list), name: name, channel: name, wireName: to + " by " + b.Server(),
				key: fmt.Sprintf("mail %+v", b), id: "mail", wants: r.Mails,
				send: func(ctx context.Context, m alert.Message) (string, error) {
					written := m.Time
					m.Time = time.Now() // so that the text says if it is delayed
					return b.WithState(relay).Send(ctx, notify.Mail{Subject: m.Title(), Text: m.Text(), Time: written,
						Program: "quorate"})
				}})
		}
	}
	for _, h := range r.Webhooks {
		// Without the position and the severity, so that a push that changes them keeps the queue.
		key := fmt.Sprintf("%q", []string{h.Kind, h.URL, h.Secret, h.File})
		name := h.Kind + " " + h.Host()
		list = append(list, receiver{place: len(list), name: name, wireName: name, key: key, hook: true,
			repeats: h.Kind == "alertmanager",
			channel: "the " + h.Kind + " webhook at " + h.Host(),
			id:      fmt.Sprintf("%.6x", sha256.Sum256([]byte(key))), limits: webhook.LimitsOf(h.Kind),
			wants: func(a alert.Alert) bool {
				// A problem may have opened an incident while it was more severe than at its end.
				resolves := a.Over && a.Kind == alert.Problem && webhook.LimitsOf(h.Kind).Stateful
				return (resolves || h.Wants(a.Severity)) && webhook.Accepts(h.Kind, a)
			},
			send: func(ctx context.Context, m alert.Message) (string, error) {
				return webhook.Send(ctx, h, m, policy)
			}})
	}
	return list
}

// outcome is what came of a letter, or of one attempt.
type outcome struct {
	from   *outbox
	ids    []int // of the letter
	answer string
	err    error  // of an attempt by this director; it goes on unless last
	by     string // another director has delivered it
	last   bool   // nobody tries again
	repeat bool   // of a batch of repeats, not of a letter
}

// outbox delivers the letters for one receiver, one at a time.
type outbox struct {
	stop   context.CancelFunc
	others relay
	wake   chan struct{}
	wrong  error  // what keeps this director from it; Messenger's
	by     string // the director that delivers meanwhile; empty: none does

	mu sync.Mutex // Messenger may read receiver without it
	receiver
	queue    queue
	current  *letter       // being delivered
	round    alert.Message // the repeats that wait for the queue to empty
	lifetime time.Duration // see alert.Message
}

// relay has another director deliver a letter, and says which one has; empty: none could. The error
// is a webhook.Throttled if another director was throttled.
type relay func(context.Context, receiver, alert.Message) (answer, by string, err error)

// open begins to deliver. say hears of each outcome.
func open(ctx context.Context, r receiver, others relay, say func(outcome)) *outbox {
	ctx, cancel := context.WithCancel(ctx)
	o := &outbox{receiver: r, stop: cancel, others: others, wake: make(chan struct{}, 1)}
	go func() {
		for ctx.Err() == nil {
			if l := o.next(); l != nil {
				o.deliver(ctx, *l, say)
				continue
			}
			if o.repeatNext(ctx, say) {
				continue
			}
			select {
			case <-ctx.Done():
			case <-o.wake:
			}
		}
	}()
	return o
}

func (o *outbox) wakeUp() {
	select {
	case o.wake <- struct{}{}:
	default:
	}
}

// add queues a message and returns the number of letters that it takes.
func (o *outbox) add(ids []int, m alert.Message) (letters int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.wakeUp()
	o.supersede(m)
	if !o.limits.PerAlert {
		o.queue.addMessage(letter{ids: ids, m: m})
		return 1
	}
	for k := range m.Alerts {
		event := m
		event.Alerts = m.Alerts[k : k+1 : k+1]
		o.queue.addEvent(letter{ids: ids, m: event})
	}
	return len(m.Alerts)
}

// next makes the first waiting letter the current one. It returns nil if none waits.
func (o *outbox) next() *letter {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.queue) == 0 {
		return nil
	}
	l := o.queue[0]
	o.queue[0] = letter{}
	o.queue, o.current = o.queue[1:], &l
	return o.current
}

// waiting returns the letters that are not delivered yet, in order.
func (o *outbox) waiting() []letter {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.current == nil {
		return slices.Clone(o.queue)
	}
	return append([]letter{*o.current}, o.queue...)
}

func (o *outbox) idle() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.current == nil && len(o.queue) == 0
}

// update takes the same receiver from a new configuration.
func (o *outbox) update(r receiver) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.receiver = r
}

// attempt sends a message once, through another director if this one cannot.
func (o *outbox) attempt(ctx context.Context, m alert.Message) outcome {
	o.mu.Lock()
	r := o.receiver
	m.Lifetime = o.lifetime
	o.mu.Unlock()
	out := outcome{from: o}
	out.answer, out.err = r.send(ctx, m)
	// A rate limit applies to the receiver, so that other directors would only add to the load.
	if out.err != nil && !isThrottled(out.err) && ctx.Err() == nil {
		var err error
		if out.answer, out.by, err = o.others(ctx, r, m); isThrottled(err) {
			out.err = err
		}
	}
	return out
}

// deliver retries a letter until it is delivered or dropped. It returns when the receiver's rate limit
// allows the next request.
func (o *outbox) deliver(ctx context.Context, l letter, say func(outcome)) {
	refused := 0
	o.mu.Lock()
	limits, longest := o.limits, retryMax
	if o.repeats {
		longest = repeatRetryMax
	}
	o.mu.Unlock()
	for pause := retryMin; ; pause = min(2*pause, longest) {
		out := o.attempt(ctx, l.m)
		out.ids = l.ids
		if ctx.Err() != nil {
			return
		}
		var no webhook.Refused
		if errors.As(out.err, &no) || errors.Is(out.err, notify.ErrMailRejected) {
			refused++
		}
		out.last = out.err == nil || out.by != "" || refused >= refusals ||
			!limits.Stateful && time.Since(l.m.Time) > tooOld
		wait := limits.Interval
		if throttled, is := errors.AsType[webhook.Throttled](out.err); is {
			wait = max(wait, throttled.Wait)
		}
		o.mu.Lock()
		if out.last {
			o.current = nil
		} else {
			wait = max(wait, pause)
		}
		o.mu.Unlock()
		say(out)
		if wait > 0 && !pulse.Sleep(ctx, wait) || out.last {
			return
		}
	}
}

// least is what an answer says in one line.
func least(answer string) string {
	answer, _, _ = strings.Cut(strings.TrimSpace(answer), "\n")
	return answer
}
