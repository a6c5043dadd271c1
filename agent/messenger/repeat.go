package messenger

import (
	"context"
	"slices"
	"time"

	"quorate/agent/alert"
)

const (
	// repeatBatch limits the alerts in one request, because a new letter waits for that request.
	repeatBatch = 1000
	// repeatRetryMax replaces retryMax for a receiver that gets repeats, which wait for the queue.
	repeatRetryMax = 30 * time.Second
)

// repeat passes the open alerts to the receivers that expect repeats.
func (m *Messenger) repeat(a alert.Repeat) {
	m.lifetime = a.Lifetime
	for _, o := range m.boxes {
		if o.repeats {
			msg := alert.Message{Alerts: a.Alerts, Repeat: true}.Only(o.wants)
			m.sign(&msg)
			o.setLifetime(a.Lifetime)
			o.startRound(msg)
		}
	}
}

func (o *outbox) setLifetime(d time.Duration) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.repeats {
		o.lifetime = d
	}
}

// startRound replaces the waiting repeats with alerts that are sorted by key. It continues where an
// unfinished round stopped, so that a slow receiver still gets every alert.
func (o *outbox) startRound(msg alert.Message) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if rest := o.round.Alerts; len(rest) > 0 {
		at := max(0, slices.IndexFunc(msg.Alerts, func(a alert.Alert) bool { return a.Key >= rest[0].Key }))
		msg.Alerts = slices.Concat(msg.Alerts[at:], msg.Alerts[:at])
	}
	o.round = msg
	o.wakeUp()
}

// supersede removes the waiting repeats that would undo a newer message. The caller holds o.mu.
func (o *outbox) supersede(newer alert.Message) {
	if len(o.round.Alerts) == 0 {
		return
	}
	changed := make(map[string]bool, len(newer.Alerts))
	for _, a := range newer.Alerts {
		changed[a.Key] = true
	}
	o.round = o.round.Only(func(a alert.Alert) bool { return !changed[a.Key] })
}

// repeatNext makes one attempt to deliver the next batch of repeats. It returns false if there is none.
// A failed batch is not retried, because the next round has its alerts.
func (o *outbox) repeatNext(ctx context.Context, say func(outcome)) bool {
	o.mu.Lock()
	batch, n := o.round, min(len(o.round.Alerts), repeatBatch)
	if n == 0 || len(o.queue) > 0 {
		o.mu.Unlock()
		return n > 0
	}
	batch.Alerts, o.round.Alerts = batch.Alerts[:n], batch.Alerts[n:]
	o.mu.Unlock()
	out := o.attempt(ctx, batch)
	if out.repeat = true; ctx.Err() == nil {
		say(out)
	}
	return true
}
