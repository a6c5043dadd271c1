package web

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"quorate/api"
)

// TestPageGoesLive checks that a page gets its updates even if loading it does not go smoothly.
func TestPageGoesLive(t *testing.T) {
	ctx := browser(t)
	if err := chromedp.Do(ctx); err != nil {
		t.Fatal(err)
	}
	var refused atomic.Bool
	// A fault reports whether it has answered the request.
	for name, fault := range map[string]func(http.ResponseWriter, *http.Request) bool{
		"the SSE extension loads late": func(_ http.ResponseWriter, r *http.Request) bool {
			if strings.HasSuffix(r.URL.Path, "/hx-sse.min.js") {
				time.Sleep(time.Second)
			}
			return false
		},
		"the first stream is refused": func(w http.ResponseWriter, r *http.Request) bool {
			first := r.URL.Path == "/live" && !refused.Swap(true)
			if first {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
			return first
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := &fake{}
			f.describe(t, healthy)
			dashboard, streaming := f.serve(t, api.Viewer), make(chan struct{})
			began := sync.OnceFunc(func() { close(streaming) })
			srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if fault(w, r) {
					return
				}
				if r.URL.Path == "/live" {
					began()
				}
				dashboard.ServeHTTP(w, r)
			}))
			defer srv.Close()
			defer srv.CloseClientConnections()
			ctx, cancel := context.WithTimeout(ctx, pageTimeout)
			defer cancel()
			if err := chromedp.Do(ctx, chromedp.Navigate(srv.URL)); err != nil {
				t.Fatal(err)
			}
			select {
			case <-streaming:
			case <-ctx.Done():
				t.Error("the page has no stream of updates")
			}
			_ = srv.Listener.Close() // or the page could reconnect, and Close would wait for its stream
		})
	}
}

// pageTimeout is ample for a browser on a busy machine.
const pageTimeout = 2 * time.Minute
