package web

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"quorate/api/live"
)

// sections are the parts of the page that are sent when they have changed. Each is a template that
// draws an element with that id.
var sections = []string{"head", "todos", "addresses", "routes", "services", "directors", "generations", "events"}

// Pages that a director keeps up to date.
const (
	maxWatching = 100
	maxOfOne    = 20 // of one visitor, so that nobody keeps the others out
)

// enterLive counts a page. Links for others have the key of who has made them behind them: so those
// with another role count apart.
func (s *Server) enterLive(v Visitor) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	all, who := 0, v.Key+" "+string(v.Role)
	for _, n := range s.watching {
		all += n
	}
	if all >= maxWatching || s.watching[who] >= maxOfOne {
		return false
	}
	s.watching[who]++
	return true
}

func (s *Server) leaveLive(v Visitor) {
	s.mu.Lock()
	defer s.mu.Unlock()
	who := v.Key + " " + string(v.Role)
	if s.watching[who]--; s.watching[who] == 0 {
		delete(s.watching, who)
	}
}

// live sends what changes, as server-sent events that htmx puts into their places, and a beat by
// which the page knows that it is live.
func (s *Server) live(w http.ResponseWriter, r *http.Request, who Visitor) {
	if !s.enterLive(who) {
		http.Error(w, "too many dashboards are open on this director; use another director", http.StatusServiceUnavailable)
		return
	}
	defer s.leaveLive(who)
	if s.cfg.Stay != nil {
		defer s.cfg.Stay(r)()
	}
	left := s.feed.Join()
	defer left()
	to := http.NewResponseController(w)
	_ = to.SetReadDeadline(time.Time{}) // the server's is for requests
	w.Header().Set("Content-Type", "text/event-stream")
	was := map[string]string{}
	v := s.feed.First(r.Context())
	for r.Context().Err() == nil {
		if _, ok := s.cfg.Who(r, passOf(r)); !ok {
			return // the page asks again, and is sent to the login
		}
		x := s.see(r.Context(), v, who, r.URL.Query())
		var out strings.Builder
		for _, name := range sections {
			var b bytes.Buffer
			if err := pages().ExecuteTemplate(&b, name, x); err != nil {
				return
			}
			if text := b.String(); text != was[name] {
				was[name] = text
				fmt.Fprintf(&out, "<hx-partial hx-target=\"#%s\" hx-swap=\"outerMorph\">%s</hx-partial>",
					name, text)
			}
		}
		_ = to.SetWriteDeadline(time.Now().Add(live.Stale))
		if out.Len() > 0 {
			send(w, out.String())
		}
		beat := fmt.Sprint(s.cfg.Now().Sub(v.At).Milliseconds())
		if s.cfg.Others != nil { // as they are now: a page stays open for months, and one that was removed gets no token
			beat += " " + s.cfg.Token(passOf(r))
			for _, o := range s.cfg.Others() {
				beat += " " + o.URL
			}
		}
		fmt.Fprintf(w, "event: beat\ndata: %s\n\n", beat)
		if to.Flush() != nil {
			return
		}
		select {
		case <-r.Context().Done():
		case <-v.Next:
		case <-time.After(live.Stale):
		}
		v = s.feed.View()
	}
}

// send writes an event. Each kind of line end ends a line of it, also one within somebody's text.
func send(w io.Writer, text string) {
	_, _ = fmt.Fprintf(w, "data: %s\n\n", strings.NewReplacer("\r\n", "\ndata: ", "\n", "\ndata: ", "\r",
		"\ndata: ").Replace(text))
}
