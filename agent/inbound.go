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
	"quorate/api"
	"quorate/cluster"
	"quorate/cluster/raftstore"
	"quorate/internal/nowait"
	"quorate/internal/pulse"
)

// handshakeBudget is how long somebody may take to show a key.
const handshakeBudget = 5 * time.Second

// turnAway notes that somebody who connected gets nothing. Connections without a key from a
// director that was given up are its attempts to find its old cluster: no flood, and nobody to
// block.
func (s *Server) turnAway(why inbound.Why, member, detail, remote string) {
	if (why == inbound.NoKey || why == inbound.UnknownKey) && s.store.IsLostAt(identity.SourceOf(remote)) {
		return
	}
	s.callers.Note(why, member, detail, identity.SourceOf(remote), s.self.Now(), s.self.Log)
}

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
		g := s.inbound.Add(nowait.Conn(c))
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
			s.turnAway(inbound.NoKey, "", "", g.RemoteAddr().String())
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
	m, known := s.recognise(g, cs)
	// Some programs name no protocol.
	isHTTP := cs.NegotiatedProtocol == identity.ProtoHTTP || cs.NegotiatedProtocol == ""
	if k, _ := identity.PeerKey(cs); !known && isHTTP && s.roleOfKey(k) != api.Anybody {
		s.inbound.Identify(g, k, true)
		members.Push(ctx, c)
		return
	}
	if !known {
		s.unrecognised(g, cs)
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
		raftstore.HandleConn(c, s.findFlows)
	case known && cs.NegotiatedProtocol == identity.ProtoStream:
		s.peers.Handle(c, m)
	case known:
		members.Push(ctx, c)
	default:
		strangers.Push(ctx, c)
	}
}

// removalLearned is how long a removed member may go on calling: it learns of its removal from the
// answers.
const removalLearned = 10 * time.Second

// unrecognised notes a connection of somebody who is no member. Who joins is among them, and too
// rare to be told of.
func (s *Server) unrecognised(g *inbound.Conn, cs tls.ConnectionState) {
	why, member := inbound.NoKey, cluster.Member{}
	k, ok := identity.PeerKey(cs)
	if s.store.NoteLost(k) {
		return
	}
	if was, removed := s.self.Trust.FormerHolder(k); ok && removed {
		if s.self.Now().Sub(time.Unix(0, s.lastRemoval.Load())) < removalLearned {
			return
		}
		why, member = inbound.FormerMember, was
		if _, stays := s.self.Trust.Member(was.ID); stays {
			why = inbound.ReplacedKey
		}
	} else if ok && cs.NegotiatedProtocol == identity.ProtoRaft {
		why = inbound.UnknownKey
	}
	s.turnAway(why, member.Name, "", g.RemoteAddr().String())
}

// recognise finds the member whose key the other end of a connection holds. From then on the
// connection ends with the membership.
func (s *Server) recognise(g *inbound.Conn, cs tls.ConnectionState) (cluster.Member, bool) {
	k, ok := identity.PeerKey(cs)
	if !ok {
		return cluster.Member{}, false
	}
	if _, ok := s.self.Trust.Holder(k); !ok {
		return cluster.Member{}, false
	}
	s.inbound.Identify(g, k, false)
	return s.self.Trust.Holder(k) // again: a removal in between did not find the connection
}

// authorize says whether who made a connection for the store may speak for the member that it
// claims to be, and where that one listens.
func (s *Server) authorize(c net.Conn, claimed cluster.Member) (address string, err error) {
	g, ok := inbound.Of(c)
	if !ok {
		return "", errors.New("the connection was not accepted by this listener")
	}
	m, ok := s.recognise(g, c.(*tls.Conn).ConnectionState())
	switch {
	case !ok:
		k, _ := identity.PeerKey(c.(*tls.Conn).ConnectionState())
		if said := s.store.LostMessage(k); said != "" {
			return "", errors.New(said)
		}
		return "", errors.New("the peer's key is not in the member list")
	case m.ID != claimed.ID:
		s.turnAway(inbound.Impostor, m.Name, "", g.RemoteAddr().String())
		return "", errors.New("the peer's key belongs to another member: " + m.Name)
	}
	return m.Address, nil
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
		WriteTimeout:   2 * joinBudget,
		MaxHeaderBytes: 4 << 10, ConnContext: httpreq.WithConn}
	srv.SetKeepAlivesEnabled(false)
	return srv
}
