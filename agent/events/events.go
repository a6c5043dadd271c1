package events

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"sync"
	"time"

	"quorate/agent/fleet"
	"quorate/agent/journal"
	"quorate/api"
	"quorate/api/health"
	"quorate/internal/rules/problem"
	"quorate/node"
)

// askBudget is how long another director's journal is waited for.
const askBudget = 3 * time.Second

// Feed answers requests for events.
type Feed struct {
	fleet    *fleet.Members
	journal  *journal.Journal // of this director
	began    time.Time
	watchers watchers
	author   func(r *http.Request, says string) string
}

// New is the feed of a director, which knows who has sent a request.
func New(all *fleet.Members, own *journal.Journal, author func(r *http.Request, says string) string) *Feed {
	return &Feed{fleet: all, journal: own, began: time.Now(), author: author}
}

// sinceOf reads ?since=, an RFC 3339 instant.
func sinceOf(r *http.Request) (t time.Time, err error) {
	if v := r.URL.Query().Get("since"); v != "" {
		if t, err = time.Parse(time.RFC3339Nano, v); err != nil {
			return t, api.Errorf(api.CodeUsage, "since: %v", err)
		}
	}
	return t, nil
}

// Entries answers this director's journal.
func (f *Feed) Entries(r *http.Request) (any, error) {
	since, err := sinceOf(r)
	if err != nil {
		return nil, err
	}
	if r.URL.Query().Has("after") {
		return f.entriesAfter(r.Context(), r.URL.Query().Get("after"), since), nil
	}
	return f.dated(f.journal.List(since)), nil
}

// OwnAudit answers who has changed what by way of this director.
func (f *Feed) OwnAudit(r *http.Request) (any, error) {
	since, err := sinceOf(r)
	return f.dated(f.journal.Audit(since)), err
}

// dated are entries with what this director's clock shows.
func (f *Feed) dated(es []node.Entry) func(http.ResponseWriter) {
	return func(w http.ResponseWriter) {
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set(api.TimeHeader, f.fleet.Now().Format(time.RFC3339Nano))
		_ = json.NewEncoder(w).Encode(es) // the client is gone, there is no one to tell
	}
}

// Events answers the journals of all directors as one.
func (f *Feed) Events(r *http.Request) (any, error) {
	since, err := sinceOf(r)
	if err != nil {
		return nil, err
	}
	if r.URL.Query().Has("watch") {
		return f.watchEvents(r, since)
	}
	return f.Since(r.Context(), since), nil
}

// Since asks all directors for their journals.
func (f *Feed) Since(ctx context.Context, since time.Time) api.Events {
	return f.Of(ctx, since, nil)
}

// Of is like Since, but does not wait again for the members that did not answer in reports.
func (f *Feed) Of(ctx context.Context, since time.Time, reports []health.Report) api.Events {
	return f.gather(ctx, since, f.journal.List(since), reports, (*api.Client).Entries)
}

// Audit answers who has changed what, by way of any director.
func (f *Feed) Audit(r *http.Request) (any, error) {
	since, err := sinceOf(r)
	if err != nil {
		return nil, err
	}
	return f.gather(r.Context(), since, f.journal.Audit(since), nil, (*api.Client).OwnAudit), nil
}

// gather lays what this director remembers and what the others do side by side.
func (f *Feed) gather(ctx context.Context, since time.Time, own []node.Entry, reports []health.Report,
	ask func(*api.Client, context.Context, time.Time) ([]node.Entry, time.Time, error)) api.Events {
	ctx, cancel := context.WithTimeout(ctx, askBudget)
	defer cancel()
	out := api.Events{Entries: own, Silent: map[string]string{}, Failures: map[string]problem.Failure{},
		Addresses: map[string]string{}}
	var mu sync.Mutex
	var wg sync.WaitGroup
	members := f.fleet.All()
	for _, m := range members {
		for _, a := range append(f.fleet.Sources(m.Name), api.HostOf(m)) {
			out.Addresses[a.String()] = m.Name
		}
		if m.ID == f.fleet.Self().ID {
			continue
		}
		if at := slices.IndexFunc(reports, func(r health.Report) bool { return r.Member.ID == m.ID && r.Status == nil }); at >= 0 {
			mu.Lock()
			out.Silent[m.Name], out.Failures[m.Name] = reports[at].Err, reports[at].Echo.Refine(reports[at].Failure)
			mu.Unlock()
			continue
		}
		wg.Go(func() {
			pinging, stop := context.WithTimeout(ctx, fleet.StatusBudget)
			defer stop()
			asked, echo := f.fleet.Now(), f.fleet.Echo(pinging, m)
			es, showed, err := ask(f.fleet.Client(m), ctx, since)
			d := fleet.Ahead(asked, showed, f.fleet.Now())
			var pinged health.Echo
			if err != nil && pinging.Err() != nil {
				pinged = <-echo
			}
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				out.Silent[m.Name], out.Failures[m.Name] = api.AsError(err).Message, pinged.Refine(api.AsError(err).Cause)
				return
			}
			for _, e := range es {
				e.Time = e.Time.Add(-d)
				out.Entries = append(out.Entries, e)
			}
		})
	}
	wg.Wait()
	for _, m := range members {
		if _, silent := out.Silent[m.Name]; silent && m.Witness {
			out.SilentWitnesses = append(out.SilentWitnesses, m.Name)
		}
	}
	slices.SortStableFunc(out.Entries, func(a, b node.Entry) int { return a.Time.Compare(b.Time) })
	return out
}
