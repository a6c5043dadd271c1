package httpapi

import (
	"context"
	"net"
	"net/http"
	"sync"
	"time"

	"golang.org/x/net/netutil"

	"quorate/internal/base/fdlimit"
	"quorate/internal/base/pulse"
	"quorate/node"
)

const (
	// maxScrapers limits the open connections on the metrics address.
	maxScrapers = 16
	listenAgain = 5 * time.Second
)

// ServeMetrics serves GET /metrics and nothing else, over HTTP without authentication, until ctx ends. It
// keeps retrying if the address is unavailable.
func (s *Server) ServeMetrics(ctx context.Context, address string, serve func(*http.Request) (any, error)) {
	var one sync.Mutex // a scrape queries the checker worker, so scrapes take turns
	mux := http.NewServeMux()
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, r *http.Request) {
		s.respond(w, r, func(r *http.Request) (any, error) {
			one.Lock()
			defer one.Unlock()
			return serve(r)
		})
	})
	srv := &http.Server{Handler: mux, ReadHeaderTimeout: 3 * time.Second, ReadTimeout: 5 * time.Second,
		WriteTimeout: 30 * time.Second, MaxHeaderBytes: 4 << 10}
	srv.SetKeepAlivesEnabled(false)
	defer context.AfterFunc(ctx, func() { _ = srv.Close() })()
	for ok := true; ok; ok = pulse.Sleep(ctx, listenAgain) {
		c := node.Condition{Kind: node.EventHostError, Todo: "free the port, or change --metrics-address"}
		l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", address)
		if err != nil {
			c.Text, c.Todo = "cannot serve metrics: "+err.Error(), fdlimit.Remedy(err, c.Todo)
		}
		if s.Self.SetCondition(c, "the metrics listener"); err == nil {
			_ = srv.Serve(netutil.LimitListener(l, maxScrapers))
		}
	}
}
