package agent

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"time"

	"quorate/agent/identity"
	"quorate/agent/inbound"
	"quorate/agent/internal/httpreq"
	"quorate/agent/internal/membership"
	"quorate/api"
	"quorate/cluster/raftstore"
	"quorate/internal/nowait"
	"quorate/internal/pulse"
)

// handshakeBudget is how long somebody may take to show a key.
const handshakeBudget = 5 * time.Second

// acceptMembers does the TLS handshakes and hands each connection to the store or to one of the
// HTTP servers.
func (s *Server) acceptMembers(ctx context.Context, l net.Listener, members, strangers *inbound.Queue,
	start func(func())) {
	for {
		c, err := l.Accept()
		if err != nil {
			if ctx.Err() != nil {
				return
			}
			s.self.Log.Warn("accept", "error", err)
			if !pulse.Sleep(ctx, 100*time.Millisecond) { // out of file descriptors, for example
				return
			}
			continue
		}
		g := s.gate.Conns.Add(nowait.Conn(c))
		cfg := identity.ServerTLS(s.self.ID().Cert) // which may have another key by now
		start(func() {
			browser := false
			cfg.GetConfigForClient = func(h *tls.ClientHelloInfo) (*tls.Config, error) {
				c, err := s.dashboard.tls(h)
				browser = c != nil
				return c, err
			}
			s.welcome(ctx, g, tls.Server(g, cfg), &browser, members, strangers)
		})
	}
}

// welcome does one handshake and passes the connection on.
func (s *Server) welcome(ctx context.Context, g *inbound.Conn, c *tls.Conn, browser *bool, members,
	strangers *inbound.Queue) {
	hctx, cancel := context.WithTimeout(ctx, handshakeBudget)
	err := c.HandshakeContext(hctx)
	cancel()
	if err != nil {
		if !errors.Is(err, context.Canceled) {
			s.self.Log.Debug("refused a connection", "peer", c.RemoteAddr().String(), "error", err)
			s.gate.Reject(inbound.NoKey, "", "", g.RemoteAddr().String())
		}
		_ = g.Close()
		return
	}
	if *browser {
		s.dashboard.conns.Push(ctx, c)
		return
	}
	cs := c.ConnectionState()
	s.self.Trust.Shown(identity.PeerKeys(cs))
	m, known := s.gate.Recognise(g, cs)
	// Some programs name no protocol.
	isHTTP := cs.NegotiatedProtocol == identity.ProtoHTTP || cs.NegotiatedProtocol == ""
	if k, _ := identity.PeerKey(cs); !known && isHTTP && s.auth.RoleOfKey(k) != api.Anybody {
		s.gate.Conns.Identify(g, k, true)
		members.Push(ctx, c)
		return
	}
	if !known {
		s.gate.RejectUnknown(g, cs)
	}
	switch {
	case cs.NegotiatedProtocol == identity.ProtoRaft:
		// The store reads a hello from whoever shows some key, and asks authorize before anything
		// else.
		if st, err := s.store.Get(); err == nil && len(cs.PeerCertificates) > 0 {
			st.HandleConn(c)
			return
		}
		_ = g.Close()
	case known && cs.NegotiatedProtocol == identity.ProtoFlows:
		raftstore.HandleConn(c, s.connsync.FindGroup)
	case known && cs.NegotiatedProtocol == identity.ProtoStream:
		s.peers.Handle(c, m)
	case known:
		members.Push(ctx, c)
	default:
		strangers.Push(ctx, c)
	}
}

// memberHTTP and strangerHTTP serve the API on the member's port. A stranger can do no more than
// join, which takes a small request and no second one.
func memberHTTP(h http.Handler) *http.Server {
	return &http.Server{Handler: h, ReadHeaderTimeout: 5 * time.Second, ReadTimeout: time.Minute,
		IdleTimeout:    2 * time.Minute,
		MaxHeaderBytes: 64 << 10, ConnContext: httpreq.WithConn}
}

func strangerHTTP(h http.Handler) *http.Server {
	srv := &http.Server{Handler: h, ReadHeaderTimeout: 3 * time.Second, ReadTimeout: 5 * time.Second,
		WriteTimeout:   2 * membership.JoinTimeout,
		MaxHeaderBytes: 4 << 10, ConnContext: httpreq.WithConn}
	srv.SetKeepAlivesEnabled(false)
	return srv
}
