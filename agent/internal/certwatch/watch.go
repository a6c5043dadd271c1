package certwatch

import (
	"context"
	"slices"
	"sync"
	"time"

	"quorate/agent/internal/local"
	"quorate/internal/base/pulse"
	"quorate/internal/rules/certexpiry"
	"quorate/node"
)

const (
	// tick is how often the list of sources is refreshed, and local certificates are read.
	tick = 10 * time.Second
	// A server is asked every calmInterval, every warnedInterval during a warning, and just before a warning changes.
	calmInterval   = time.Hour
	warnedInterval = time.Minute
	readTimeout    = 5 * time.Second
)

// source is a place that has certificates.
type source struct {
	id     string // changes whenever the source must be read again at once
	remote bool
	read   func(context.Context) ([]certexpiry.Chain, error)
}

// reading is the last result of a source.
type reading struct {
	chains []certexpiry.Chain
	at     time.Time
	next   time.Time
}

// Watcher keeps the director's certificate.expiry conditions current.
type Watcher struct {
	self     *local.Self
	sources  func() []source
	changed  chan struct{}
	readings map[string]reading // by source.id
	shown    []string           // the subjects of the current conditions
}

// Refresh makes Run look at the sources now.
func (w *Watcher) Refresh() {
	select {
	case w.changed <- struct{}{}:
	default:
	}
}

// Run watches until ctx ends.
func (w *Watcher) Run(ctx context.Context) {
	for {
		next := w.step(ctx)
		select {
		case <-ctx.Done():
			return
		case <-w.changed:
		case <-time.After(min(pulse.Next(tick), next.Sub(w.self.Now())+time.Millisecond)):
		}
	}
}

// step reads the sources that are due, updates the conditions, and returns when the next source is due.
func (w *Watcher) step(ctx context.Context) (next time.Time) {
	sources, now := w.sources(), w.self.Now()
	results := make([]reading, len(sources))
	var wg sync.WaitGroup
	for i, s := range sources {
		last := w.readings[s.id]
		if results[i] = last; !s.remote || now.After(last.next) || now.Before(last.at) {
			wg.Go(func() { results[i] = read(ctx, s, last, now) })
		}
	}
	if wg.Wait(); ctx.Err() != nil {
		return now
	}
	next, w.readings = now.Add(calmInterval), map[string]reading{}
	var conditions []node.Condition
	for i, r := range results {
		if w.readings[sources[i].id] = r; r.next.Before(next) {
			next = r.next
		}
		for _, c := range r.chains {
			conditions = append(conditions, c.Condition(now))
		}
	}
	w.show(conditions)
	return next
}

// read asks a source. If that fails, only the certificates that are already reported are kept: the others may
// have been renewed since.
func read(ctx context.Context, s source, last reading, now time.Time) reading {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	chains, err := s.read(ctx)
	r := reading{chains: chains, at: now, next: now.Add(calmInterval)}
	if err != nil {
		r.next = now.Add(min(max(2*last.next.Sub(last.at), warnedInterval), calmInterval))
		r.chains = slices.DeleteFunc(slices.Clone(last.chains),
			func(c certexpiry.Chain) bool { return c.Condition(last.at).Text == "" })
	}
	for _, c := range r.chains {
		if c.Condition(now).Text != "" {
			r.next = now.Add(warnedInterval)
		}
	}
	for _, c := range r.chains {
		r.next = c.NextChange(now, r.next)
	}
	return r
}

// show replaces the conditions. Several sources may report one subject, such as etcd's CA; an expired
// certificate then takes precedence.
func (w *Watcher) show(conditions []node.Condition) {
	var subjects []string
	for _, expired := range []bool{true, false} {
		for _, c := range conditions {
			if c.Text != "" && c.Expired == expired && !slices.Contains(subjects, c.Subject) {
				subjects = append(subjects, c.Subject)
				w.self.SetCondition(c, "the "+c.Subject)
			}
		}
	}
	for _, subject := range w.shown {
		if !slices.Contains(subjects, subject) {
			w.self.SetCondition(node.Condition{Kind: node.EventCertificateExpiry, Subject: subject}, "the "+subject)
		}
	}
	w.shown = subjects
}
