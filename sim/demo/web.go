package demo

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"quorate/sim/netns"
)

// serve starts the web servers: on the real servers, or on the directors where nothing balances.
func (s *session) serve() error {
	where := servers
	if s.level == VIP {
		where = directors
	}
	for _, h := range where {
		if _, err := serveWeb(s.lab.Host(h.name), "tcp4"); err != nil { // until this process ends
			return err
		}
	}
	return nil
}

// maxEcho limits the request body that a web server sends back.
const maxEcho = 1 << 20

// serveWeb starts a web server that responds with the host's name, followed by the request body.
func serveWeb(h *netns.Host, network string) (*http.Server, error) {
	// TCP keepalives would make the clients of idle connections send a packet every 15 s.
	listen := net.ListenConfig{KeepAlive: -1}
	var ln net.Listener
	err := h.Do(func() (err error) {
		ln, err = listen.Listen(context.Background(), network, ":80")
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("web server on %s: %w", h.Name(), err)
	}
	web := &http.Server{
		ReadHeaderTimeout: 5 * time.Minute, // ECMPLab.Open opens all connections before its first request
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(io.LimitReader(r.Body, maxEcho))
			_, _ = w.Write(append([]byte(h.Name()+"\n"), body...))
		}),
	}
	go func() { _ = web.Serve(ln) }()
	return web, nil
}
