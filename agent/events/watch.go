package events

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"quorate/api"
	"quorate/cluster"
	"quorate/internal/base/pulse"
	"quorate/node"
)

const (
	maxWatchers  = 100              // clients that follow the events at a time
	watcherQueue = 1000             // events that wait for one of them; who is slower is sent away
	entriesWait  = 20 * time.Second // for the next event of a director
	watchSign    = 15 * time.Second // of life to a client
	feedAgain    = 2 * time.Second  // after a director has not answered, and between looks at the member list
)

// followEvents reports the events of every member until ctx ends. It closes ready when the first
// request to each member has returned.
func (f *Feed) followEvents(ctx context.Context, ready chan<- struct{}) {
	asked := map[uint64]context.CancelFunc{}
	for first := true; ctx.Err() == nil; first = false {
		var starting sync.WaitGroup
		now := map[uint64]bool{}
		for _, m := range f.fleet.All() {
			if now[m.ID] = true; asked[m.ID] == nil {
				mctx, cancel := context.WithCancel(ctx)
				asked[m.ID] = cancel
				starting.Add(1)
				go f.followMember(mctx, m, sync.OnceFunc(starting.Done))
			}
		}
		if first {
			go func() { starting.Wait(); close(ready) }()
		}
		for id, end := range asked {
			if !now[id] {
				end()
				delete(asked, id)
			}
		}
		pulse.Sleep(ctx, feedAgain)
	}
	for _, end := range asked {
		end()
	}
}

func (f *Feed) followMember(ctx context.Context, m cluster.Member, started func()) {
	defer started()
	var seen time.Time // by the member's clock
	next := func(after string) (api.NewEntries, error) { return f.entriesAfter(ctx, after, seen), nil }
	if m.ID != f.fleet.Self().ID {
		next = func(after string) (api.NewEntries, error) {
			qctx, cancel := context.WithTimeout(ctx, entriesWait+askBudget)
			defer cancel()
			return f.fleet.Client(m).EntriesAfter(qctx, after, seen)
		}
	}
	silent, after := false, ""
	for ctx.Err() == nil {
		n, err := next(after)
		started()
		if ctx.Err() != nil {
			return
		}
		if (err != nil) != silent {
			silent = err != nil
			news := api.News{Node: m.Name}
			if silent {
				news.Silent = api.AsError(err).Message
			}
			f.watchers.tell(news)
		}
		if err != nil {
			pulse.Sleep(ctx, feedAgain)
			continue
		}
		d := n.Time.Sub(f.fleet.Now())
		if d.Abs() < time.Second { // the answer was on its way for a moment
			d = 0
		}
		for _, e := range n.Entries {
			seen = e.Time
			e.Time = e.Time.Add(-d)
			f.watchers.tell(api.News{Node: m.Name, Entry: &e})
		}
		if after = n.Last; seen.IsZero() {
			seen = n.Time
		}
	}
}

// entriesAfter waits for entries behind a number that this process has given out. Behind one of a
// process before it they are those since an instant; without a number it only says where to begin.
func (f *Feed) entriesAfter(ctx context.Context, after string, since time.Time) api.NewEntries {
	life, number, _ := strings.Cut(after, "-")
	from, err := strconv.ParseUint(number, 10, 64)
	known := err == nil && life == fmt.Sprint(f.began.UnixNano())
	limit := time.After(entriesWait)
	for {
		es, last, news := f.journal.After(from)
		out := api.NewEntries{Entries: es, Last: fmt.Sprintf("%d-%d", f.began.UnixNano(), last),
			Time: f.fleet.Now()}
		if !known && after != "" {
			out.Entries = f.journal.List(since.Add(1))
		} else if !known {
			out.Entries = nil
		}
		if len(out.Entries) > 0 || !known {
			return out
		}
		select {
		case <-news:
		case <-limit:
			return out
		case <-ctx.Done():
			return out
		}
	}
}

// Follow is every event of all directors from now on, until leave is called. Whoever does not read
// is sent away, which closes the channel; nil: too many follow already.
func (f *Feed) Follow() (news <-chan api.News, leave func()) {
	c := f.watchers.join(f.followEvents, "")
	if c == nil {
		return nil, func() {}
	}
	return c, func() { f.watchers.leave(c) }
}

// watchEvents sends what there has been since an instant, and then every event as it comes, as
// server-sent events.
func (f *Feed) watchEvents(r *http.Request, since time.Time) (any, error) {
	if last, err := time.Parse(time.RFC3339Nano, r.Header.Get("Last-Event-ID")); err == nil {
		since = last.Add(1) // a browser that has lost the connection
	}
	c := f.watchers.join(f.followEvents, f.author(r, ""))
	if c == nil {
		return nil, api.Errorf(api.CodeConflict, "too many clients are following events (the "+
			"limit is %d)", maxWatchers).
			WithHint("stop some of those clients, or use another director")
	}
	return func(w http.ResponseWriter) {
		defer f.watchers.leave(c)
		to := http.NewResponseController(w)
		_ = to.SetReadDeadline(time.Time{}) // the server's is for requests
		w.Header().Set("Content-Type", "text/event-stream")
		w.Header().Set("Cache-Control", "no-store")
		send := func(n api.News) error {
			_ = to.SetWriteDeadline(time.Now().Add(watchSign))
			id := ""
			if n.Entry != nil {
				id = "id: " + n.Entry.Time.Format(time.RFC3339Nano) + "\n"
			}
			text, _ := json.Marshal(n) // plain fields: it always has one
			if _, err := fmt.Fprintf(w, "%sdata: %s\n\n", id, text); err != nil {
				return err
			}
			return to.Flush()
		}
		f.watchers.awaitReady() // or an event could fall between the backlog and the live events
		told := map[string]bool{}
		if !since.IsZero() {
			all := f.Since(r.Context(), since)
			for _, e := range all.Entries {
				told[entryKey(e)] = true
				if send(api.News{Node: e.Node, Entry: &e}) != nil {
					return
				}
			}
		}
		sign := time.NewTicker(watchSign)
		defer sign.Stop()
		if _, err := fmt.Fprint(w, ": live events follow\n\n"); err != nil || to.Flush() != nil {
			return
		}
		for {
			select {
			case <-r.Context().Done():
				return
			case n, ok := <-c:
				if !ok || (n.Entry == nil || !told[entryKey(*n.Entry)]) && send(n) != nil {
					return
				}
			case <-sign.C:
				clear(told)
				_ = to.SetWriteDeadline(time.Now().Add(watchSign))
				if _, err := fmt.Fprint(w, ":\n\n"); err != nil || to.Flush() != nil {
					return
				}
			}
		}
	}, nil
}

// entryKey tells an entry from others of the same moment. Its time is not the same twice: clocks
// are compared anew with each question.
func entryKey(e node.Entry) string {
	e.Time = time.Time{}
	b, _ := json.Marshal(e)
	return string(b)
}
