package httpapi

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"quorate/agent/identity"
	"quorate/agent/inbound"
	"quorate/agent/internal/auth"
	"quorate/agent/internal/httpreq"
	"quorate/agent/internal/locator"
	"quorate/agent/internal/membership"
	"quorate/api"
	"quorate/cluster/raftstore"
	"quorate/internal/base/nowait"
	"quorate/internal/base/pulse"
	"quorate/internal/program/memberkey"
)

// Serve starts serving in goroutines of wg, until stop is called. control is the control socket.
// listen runs until ctx ends, and passes each listener of the cluster port to its argument.
func (s *Server) Serve(ctx context.Context, wg *sync.WaitGroup, control net.Listener,
	listen func(accept func(net.Listener))) (stop func()) {
	addr := control.Addr()
	q := queues{known: inbound.NewQueue(addr), unknown: inbound.NewQueue(addr), dashboard: s.newDashboard(addr)}
	known, unknown := newHTTPServer(s.remote), newJoinServer(s.remote)
	socket := newHTTPServer(s.Handler(s.Auth.RoleBySocket))
	socket.ConnState = (&inbound.Local{User: auth.NonRootUser}).Watch
	socket.ReadHeaderTimeout = 10 * time.Second
	wg.Go(func() {
		listen(func(l net.Listener) { wg.Go(func() { s.accept(ctx, wg, l, q) }) })
	})
	wg.Go(func() { _ = known.Serve(q.known) }) // these end with ErrServerClosed
	wg.Go(func() { _ = unknown.Serve(q.unknown) })
	wg.Go(func() { _ = socket.Serve(control) })
	stopDashboard := q.dashboard.start(wg)
	return func() {
		stopDashboard()
		for _, c := range []io.Closer{q.known, q.unknown, known, unknown, socket} {
			_ = c.Close()
		}
	}
}

// queues take the HTTP connections of the cluster port after the TLS handshake.
type queues struct {
	known     *inbound.Queue // members and users
	unknown   *inbound.Queue
	dashboard *dashboard
}

const handshakeTimeout = 5 * time.Second

func (s *Server) accept(ctx context.Context, wg *sync.WaitGroup, l net.Listener, q queues) {
	for {
		c, err := l.Accept()
		if err != nil {
			if ctx.Err() != nil {
				return
			}
			s.Self.Log.Warn("accept", "error", err)
			if !pulse.Sleep(ctx, 100*time.Millisecond) { // out of file descriptors, for example
				return
			}
			continue
		}
		g := s.Gate.Conns.Add(nowait.Conn(c))
		wg.Go(func() { s.handshake(ctx, c, g, q) })
	}
}

// handshake runs the TLS handshake and hands the connection to the owner of its protocol.
func (s *Server) handshake(ctx context.Context, tcp net.Conn, g *inbound.Conn, q queues) {
	cfg := identity.ServerTLS(s.Self.ID().Cert) // for each connection, because the key can change
	cfg.NextProtos = append([]string{locator.Proto}, cfg.NextProtos...)
	forDashboard := false
	cfg.GetConfigForClient = func(h *tls.ClientHelloInfo) (*tls.Config, error) {
		c, err := q.dashboard.tls(h)
		forDashboard = c != nil
		return c, err
	}
	c := tls.Server(g, cfg)
	hctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	err := c.HandshakeContext(hctx)
	cancel()
	if err != nil {
		if !errors.Is(err, context.Canceled) && !s.isMisdirected(g, err) {
			s.Self.Log.Debug("refused a connection", "peer", c.RemoteAddr().String(), "error", err)
			s.Gate.RejectHandshake(g.RemoteAddr().String())
		}
		_ = g.Close()
		return
	}
	cs := c.ConnectionState()
	if forDashboard && len(cs.PeerCertificates) == 0 {
		allowPauses(tcp)
		q.dashboard.conns.Push(ctx, c)
		return
	}
	s.Self.Trust.Shown(memberkey.PeerKeys(cs))
	m, known := s.Gate.Recognise(g, cs)
	if cs.NegotiatedProtocol == locator.Proto {
		if !s.Locator.Answer(ctx, c) {
			s.Gate.RejectUnknown(g, cs)
		}
		return
	}
	// Some clients do not use ALPN.
	isHTTP := cs.NegotiatedProtocol == identity.ProtoHTTP || cs.NegotiatedProtocol == ""
	if isHTTP {
		allowPauses(tcp)
	}
	if k, _ := memberkey.PeerKey(cs); !known && isHTTP && s.Auth.RoleOfKey(k) != api.Anybody {
		s.Gate.Conns.Identify(g, k, true)
		q.known.Push(ctx, c)
		return
	}
	if !known {
		s.Gate.RejectUnknown(g, cs)
	}
	switch {
	case cs.NegotiatedProtocol == identity.ProtoRaft:
		// The store reads a hello from any peer with a key, and calls Gate.AuthorizeStore before
		// anything else.
		if st, err := s.Store.Get(); err == nil && len(cs.PeerCertificates) > 0 {
			st.HandleConn(c)
			return
		}
		_ = g.Close()
	case known && cs.NegotiatedProtocol == identity.ProtoFlows:
		raftstore.HandleConn(c, s.FindGroup)
	case known && cs.NegotiatedProtocol == identity.ProtoStream:
		s.Peers.Handle(c, m)
	case known:
		q.known.Push(ctx, c)
	default:
		q.unknown.Push(ctx, c)
	}
}

// isMisdirected reports whether a member has ended a handshake itself. It expects another member's key if this host has
// taken that member's address, and must not be reported as a flood.
func (s *Server) isMisdirected(c net.Conn, handshake error) bool {
	var alert *net.OpError
	from, _ := netip.ParseAddrPort(c.RemoteAddr().String())
	return errors.As(handshake, &alert) && alert.Op == "remote error" &&
		s.Peers.IsMemberSource(from.Addr().Unmap())
}

// allowPauses lifts the TCP_USER_TIMEOUT of fleet.Listen, which also ends a connection whose client has stopped
// reading, as a pager does. The kernel's own limits still apply.
func allowPauses(c net.Conn) {
	tcp, ok := c.(*net.TCPConn)
	if !ok {
		return
	}
	if raw, err := tcp.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, 0) })
	}
}

func newHTTPServer(h http.Handler) *http.Server {
	return &http.Server{Handler: h, ReadHeaderTimeout: 5 * time.Second, ReadTimeout: time.Minute,
		IdleTimeout:    2 * time.Minute,
		MaxHeaderBytes: 64 << 10, ConnContext: httpreq.WithConn}
}

// newJoinServer serves unknown callers. They can only join, which takes one small request.
func newJoinServer(h http.Handler) *http.Server {
	srv := &http.Server{Handler: h, ReadHeaderTimeout: 3 * time.Second, ReadTimeout: 5 * time.Second,
		WriteTimeout:   2 * membership.JoinTimeout,
		MaxHeaderBytes: 4 << 10, ConnContext: httpreq.WithConn}
	srv.SetKeepAlivesEnabled(false)
	return srv
}
