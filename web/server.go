package web

import (
	"bytes"
	"context"
	"embed"
	"fmt"
	"hash/crc32"
	"html/template"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"quorate/api"
	"quorate/api/health"
	"quorate/api/live"
	"quorate/api/overview"
	"quorate/node"
)

// Visitor is who has opened the page.
type Visitor struct {
	Name   string
	Role   api.Role
	Key    string      // behind his log-in; each director may have another name for him
	Client *api.Client // does what he asks for, in his name
}

// Other is a director that has the same page.
type Other struct {
	Name string
	URL  string
}

// Config says where a Server gets what it shows.
type Config struct {
	Client *api.Client // asks for what every viewer may see
	// Who is the visitor whose browser has shown that pass; false: nobody who is known.
	Who func(r *http.Request, pass string) (Visitor, bool)
	// Enter gives a pass to somebody who has shown a token, good until ends, or until the browser is
	// closed.
	Enter func(r *http.Request, token string) (pass string, ends time.Time, err error)
	// Leave makes a pass worthless; nil: nobody logs out.
	Leave func(r *http.Request, pass string) error
	// Stay is told of a request that is answered until its sender goes; nil: nobody cares.
	Stay func(*http.Request) (end func())
	// Others are where the page goes on when this director is gone, and Token what lets the visitor
	// in there. nil: Client finds another director by itself.
	Others func() []Other
	Token  func(pass string) string
	Now    func() time.Time // nil: time.Now
}

// maxForm bounds a request, but for that of who pushes a configuration.
const maxForm = 8 << 10

// maxPushes is how many of those are read at a time.
const maxPushes = 2

// askLimit is how long the answer to a click may take.
const askLimit = 5 * time.Second

// Server is the dashboard.
type Server struct {
	cfg  Config
	feed *live.Feed
	mux  *http.ServeMux

	pushes chan struct{}

	mu       sync.Mutex
	watching map[string]int  // live pages by visitor
	page     *overview.Page  // for all who look for nothing else
	made     <-chan struct{} // of the answers that it is made from
}

// whole is the page of everything, made once for all who watch.
func (s *Server) whole(v live.View) *overview.Page {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.page == nil || s.made != v.Next {
		s.page, s.made = overview.New(v.Input), v.Next
	}
	return s.page
}

//go:embed static pages
var files embed.FS

// New makes one. Close ends it.
func New(cfg Config) *Server {
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	s := &Server{cfg: cfg, feed: live.New(cfg.Client, cfg.Now), mux: http.NewServeMux(),
		pushes: make(chan struct{}, maxPushes), watching: map[string]int{}}
	s.mux.Handle("GET /static/", http.HandlerFunc(static))
	s.mux.HandleFunc("GET /alive", func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusNoContent)
	})
	s.mux.HandleFunc("GET /login", s.login)
	s.mux.HandleFunc("POST /login", s.enter)
	s.mux.HandleFunc("POST /logout", s.logout)
	for pattern, serve := range map[string]func(http.ResponseWriter, *http.Request, Visitor){
		"GET /{$}": s.front, "GET /live": s.live, "GET /why": s.why, "GET /generation": s.generation,
		"GET /do": s.order, "POST /do": s.order, "GET /push": s.pushForm, "POST /push": s.push,
		"GET /server": s.server, "GET /servers": s.servers, "GET /traffic": s.traffic,
	} {
		s.mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			v, ok := cfg.Who(r, passOf(r))
			switch {
			case ok:
				serve(w, r, v)
			case r.RequestURI == "/": // page.js knows whether the visitor has a home here
				draw(w, "login", "")
			default:
				http.Redirect(w, r, "/login", http.StatusSeeOther)
			}
		})
	}
	return s
}

// Close ends what the server asks for.
func (s *Server) Close() { s.feed.Close() }

// ServeHTTP implements http.Handler. A page of another site can neither send requests in a
// visitor's name nor show this one in a frame.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	guard := http.NewCrossOriginProtection()
	guard.SetDenyHandler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "this request was refused because it came from another website (cross-origin "+
			"request)", http.StatusForbidden)
	}))
	if r.URL.Path == "/login" { // another director sends its visitors here when it is gone
		guard.AddInsecureBypassPattern("POST /login")
	}
	connect := "'self'"
	if _, ok := s.cfg.Who(r, passOf(r)); ok && s.cfg.Others != nil { // strangers do not learn who there is
		for _, o := range s.cfg.Others() {
			if at := strings.LastIndex(o.URL, "]"); at >= 0 { // browsers know no IPv6 address here
				o.URL = "https://*" + o.URL[at+1:]
			}
			connect += " " + o.URL
		}
	}
	h := w.Header()
	h.Set("Content-Security-Policy",
		fmt.Sprintf("default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src %[1]s; form-action %[1]s; frame-ancestors 'none'; base-uri 'none'", connect))
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("Cache-Control", "no-store")
	if !strings.HasSuffix(r.URL.Path, "/push") {
		r.Body = http.MaxBytesReader(w, r.Body, maxForm) // that of a GET too
	}
	guard.Handler(http.StripPrefix(homeOf(r), s.mux)).ServeHTTP(w, r)
}

// static serves what never changes within a version.
func static(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Cache-Control", "max-age=3600")
	http.ServeFileFS(w, r, files, strings.TrimPrefix(r.URL.Path, "/"))
}

// staticURL changes with the content of a file, so that a browser does not use its cached copy after an
// upgrade.
func staticURL(name string) (string, error) {
	content, err := files.ReadFile("static/" + name)
	return fmt.Sprintf("/static/%s?v=%x", name, crc32.ChecksumIEEE(content)), err
}

// The templates. What they are given is text; html/template escapes it.
var pages = sync.OnceValue(func() *template.Template {
	return template.Must(template.New("").Funcs(template.FuncMap{
		"clock": func(t time.Time) string { return t.UTC().Format("15:04:05") },
		"stamp": func(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05 UTC") },
		"ago":   api.Ago, "count": overview.Count, "gap": gapText, "lane": laneBars,
		"late":  func(d time.Duration) time.Duration { return d.Round(100 * time.Microsecond) },
		"ticks": laneTicks, "bytes": byteCount, "id": elementID, "check": lastCheck, "table": newServerTable,
		"zooms": func() []int { return zooms }, "minutes": func(d time.Duration) int { return int(d.Minutes()) },
		"conns":  func(n uint32) string { return overview.Count(uint64(n)) },
		"static": staticURL, "hasPrefix": strings.HasPrefix,
		"sign": func(v health.Verdict) string {
			return map[health.Verdict]string{health.Healthy: "●", health.Degraded: "▲", health.Critical: "■"}[v]
		},
		"tone": func(v health.Verdict) string {
			return map[health.Verdict]string{health.Healthy: "ok", health.Degraded: "warn", health.Critical: "bad"}[v]
		},
		"join": strings.Join, "opens": opens, "plural": api.Plural,
	}).ParseFS(files, "pages/*.html"))
})

// shown is what the templates draw.
type shown struct {
	*overview.Page
	Who    Visitor
	May    bool      // change what runs
	At     time.Time // of the last answer
	Silent string    // why there is none since
	Others []Other
	Token  string
	Logout bool
	Query  string
}

// see makes the page as somebody sees it.
func (s *Server) see(ctx context.Context, v live.View, who Visitor, query url.Values) *shown {
	match := query.Get("q")
	v.Zoom = zoomOf(query)
	x := &shown{Who: who, May: who.Role.May(api.Operator), At: v.At, Query: match,
		Logout: s.cfg.Leave != nil}
	switch {
	case v.Status == nil:
		x.Page, x.Silent = &overview.Page{}, "no director has answered yet"
	case match == "" && v.Zoom == 0:
		x.Page = s.whole(v)
	case match == "":
		x.Page = overview.New(v.Input)
	default:
		v.Match = match
		q := api.ServicesRequest{ServiceQuery: node.ServiceQuery{Match: match}}
		v.Services, _ = s.cfg.Client.Services(ctx, q) // those that are known do
		x.Page = overview.New(v.Input)
	}
	x.May = x.May && x.Quorum && !x.Standalone // every change goes through the store
	if v.Err != nil && s.cfg.Now().Sub(v.At) > live.Stale {
		x.Silent = api.AsError(v.Err).Message
	}
	return x
}

func (s *Server) front(w http.ResponseWriter, r *http.Request, who Visitor) {
	left := s.feed.Join()
	defer left()
	x := s.see(r.Context(), s.feed.First(r.Context()), who, r.URL.Query())
	if s.cfg.Others != nil {
		x.Others, x.Token = s.cfg.Others(), s.cfg.Token(passOf(r))
	}
	draw(w, "page", x)
}

// draw writes a whole answer, or the error instead of half a page.
func draw(w http.ResponseWriter, name string, data any) {
	var b bytes.Buffer
	if err := pages().ExecuteTemplate(&b, name, data); err != nil {
		http.Error(w, "cannot render the page: "+err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	_, _ = b.WriteTo(w) // who has gone cannot be told
}

// panel draws what was asked for: alone for htmx, which puts it over the page, else as a page.
func panel(w http.ResponseWriter, r *http.Request, name string, data any) {
	if r.Header.Get("HX-Request") == "" {
		var b bytes.Buffer
		if err := pages().ExecuteTemplate(&b, name, data); err == nil {
			draw(w, "alone", template.HTML(b.String())) // a template has written it
			return
		}
	}
	draw(w, name, data)
}
