package httpapi

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"quorate/agent/browser"
	"quorate/agent/identity"
	"quorate/agent/inbound"
	"quorate/agent/internal/auth"
	"quorate/agent/internal/httpreq"
	"quorate/agent/internal/locator"
	"quorate/api"
	"quorate/cluster"
	"quorate/node"
	"quorate/web"
)

// dashboard serves browsers on the cluster port. Each action of a visitor goes through the API, in
// the visitor's name.
type dashboard struct {
	s         *Server
	certs     browser.Certificates
	page      *web.Server
	conns     *inbound.Queue // from browsers
	calls     *inbound.Queue // from the dashboard to the API
	transport *http.Transport
}

func (s *Server) newDashboard(addr net.Addr) *dashboard {
	d := &dashboard{s: s, certs: browser.Certificates{Dir: s.Self.Dir}, conns: inbound.NewQueue(addr),
		calls: inbound.NewQueue(addr)}
	d.certs.Unusable = func(err error) {
		s.Self.Log.Warn("cannot load the dashboard's certificate; using a self-signed one", "error", err,
			"next", "the file named in the error must contain your certificate and its key, and be "+
				"readable by the user \"quorate\"")
	}
	d.transport = &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		near, far := net.Pipe()
		d.calls.Push(ctx, auth.Internal{Conn: far})
		return near, nil
	}, IdleConnTimeout: time.Minute}
	d.page = web.New(web.Config{Client: d.client("", ""), Who: d.who, Enter: d.enter, Leave: d.leave,
		Stay: d.stay, Others: s.otherDashboards, Token: d.token, Now: s.Self.Now})
	return d
}

// start serves in goroutines of wg until stop is called.
func (d *dashboard) start(wg *sync.WaitGroup) (stop func()) {
	calls := newHTTPServer(d.s.Handler(d.s.Auth.RoleByTicket))
	pages := newHTTPServer(d.page)
	pages.MaxHeaderBytes = 16 << 10
	wg.Go(func() { _ = calls.Serve(d.calls) }) // these end with ErrServerClosed
	wg.Go(func() { _ = pages.Serve(d.conns) })
	return func() {
		_ = d.conns.Close()
		_ = pages.Close()
		d.page.Close()
		d.transport.CloseIdleConnections()
		_ = d.calls.Close()
		_ = calls.Close()
	}
}

// expectsMemberKey reports whether a client must get the director's own Ed25519 certificate. Prometheus asks for it by
// name. Members and clusterctl, of every release, offer only TLS 1.3, and at most one protocol or the locator's.
func expectsMemberKey(h *tls.ClientHelloInfo) bool {
	ourProtocols := len(h.SupportedProtos) <= 1 || slices.Contains(h.SupportedProtos, locator.Proto)
	isOurs := ourProtocols && slices.Equal(h.SupportedVersions, []uint16{tls.VersionTLS13})
	return slices.Contains(h.SignatureSchemes, tls.Ed25519) && (isOurs || h.ServerName == identity.ServerName)
}

// tls returns the configuration with the dashboard's certificate, or nil for a client that expects the member's key.
func (d *dashboard) tls(h *tls.ClientHelloInfo) (*tls.Config, error) {
	if expectsMemberKey(h) {
		return nil, nil
	}
	id := d.s.Self.ID()
	cert, err := d.certs.Get(id.Name, id.Address)
	if err != nil {
		d.s.Self.Log.Warn("cannot serve the dashboard", "error", err)
		return nil, err
	}
	cfg := &tls.Config{MinVersion: tls.VersionTLS12, NextProtos: []string{identity.ProtoHTTP},
		Certificates: []tls.Certificate{*cert}, SessionTicketsDisabled: true}
	// A program may have a user's key for the API. A browser cannot use one, and would prompt for a certificate.
	if slices.Contains(h.SignatureSchemes, tls.Ed25519) &&
		slices.Contains(h.SupportedVersions, tls.VersionTLS13) {
		cfg.ClientAuth = tls.RequestClientCert
	}
	return cfg, nil
}

// client calls the API in a visitor's name. Without a ticket it can only read.
func (d *dashboard) client(ticket, from string) *api.Client {
	return api.NewRemoteClient(d.s.Self.Name(), ticketTransport{d.transport, ticket, from})
}

type ticketTransport struct {
	transport    *http.Transport
	ticket, from string
}

func (f ticketTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.URL.Scheme = "http"
	r.Header.Set(auth.TicketHeader, f.ticket)
	r.Header.Set(auth.FromHeader, f.from)
	return f.transport.RoundTrip(r)
}

// who identifies a visitor by the session ticket.
func (d *dashboard) who(r *http.Request, pass string) (v web.Visitor, ok bool) {
	t, err := d.s.Auth.Ticket(pass)
	if err != nil || t.Opens != 0 {
		return v, false
	}
	return web.Visitor{Name: t.Name, Role: t.Role, Key: t.Keys[0].String(), Client: d.client(pass, r.RemoteAddr)},
		true
}

// stay protects the connection of a live page from being dropped in a flood of unknown callers.
func (d *dashboard) stay(r *http.Request) (end func()) {
	c, _ := httpreq.Conn(r).(*tls.Conn)
	g, ok := inbound.Of(c)
	if !ok {
		return func() {}
	}
	return d.s.Gate.Conns.Keep(g)
}

// enter exchanges a login token for a session ticket.
func (d *dashboard) enter(r *http.Request, token string) (pass string, ends time.Time, err error) {
	t, err := d.s.Auth.Ticket(token)
	if err == nil && t.Opens == 0 {
		err = api.Errorf(api.CodeDenied, "this is a session token, not a login token; get a login link "+
			"with clusterctl dashboard --link")
	}
	if err != nil {
		// Tokens cannot be guessed, so this needs no warning.
		d.s.Self.Log.Debug("invalid dashboard token", "from", r.RemoteAddr, "error", err)
		return "", ends, err
	}
	t.Ends, t.Opens = t.Opens, 0
	return d.sign(t), time.Unix(t.Ends, 0), nil
}

func (d *dashboard) sign(t browser.Ticket) string {
	id := d.s.Self.ID()
	return t.Sign(id.ID, id.Key)
}

// leave ends a login on all directors, including other browsers that opened the same link.
func (d *dashboard) leave(r *http.Request, pass string) error {
	t, err := d.s.Auth.Ticket(pass)
	if err != nil {
		return nil //nolint:nilerr // the ticket is already invalid
	}
	from, _, _ := net.SplitHostPort(r.RemoteAddr)
	e := node.Entry{Node: d.s.Self.Name(), Event: node.EventAuditChange, Instance: t.Name,
		Trigger: "dashboard, from " + from, To: "log out", Time: d.s.Self.Now().UTC(), Detail: "done"}
	if err = d.s.Auth.LogOut(r.Context(), t); err != nil {
		e.Detail, e.Warn = "failed: "+api.AsError(err).Message, true
	}
	d.s.Self.Audit(e)
	return err
}

// otherDashboards lists the dashboards of the other directors.
func (s *Server) otherDashboards() (list []web.Other) {
	for _, m := range s.Self.Members() {
		if m.ID != s.Self.ID().ID {
			list = append(list, web.Other{Name: m.Name, URL: "https://" + m.Address})
		}
	}
	return list
}

// token returns a login token for another director's dashboard.
func (d *dashboard) token(pass string) string {
	t, err := d.s.Auth.Ticket(pass)
	if err != nil {
		return ""
	}
	t.Opens, t.Ends = t.Ends, min(t.Ends, d.s.Self.Now().Add(browser.PassLasts).Unix())
	return d.sign(t)
}

// HandleLink creates a dashboard login link with at most the caller's role.
func (s *Server) HandleLink(r *http.Request, req api.LinkRequest) (any, error) {
	role := httpreq.Role(r)
	if req.Role != "" {
		if !req.Role.Known() || !role.May(req.Role) {
			return nil, api.Errorf(api.CodeDenied, "%s cannot grant the role %q", s.Auth.Author(r, ""),
				req.Role)
		}
		role = req.Role
	}
	if req.Lasts == 0 {
		req.Lasts = browser.SessionLasts
	}
	if req.Lasts < time.Minute || req.Lasts > browser.MaxSession {
		return nil, api.Errorf(api.CodeUsage, "a dashboard session must last between one minute and one "+
			"year, not %v", req.Lasts)
	}
	httpreq.Describe(r, "dashboard --link for %s, %v", role.WithArticle(), req.Lasts)
	id, now := s.Self.ID(), s.Self.Now()
	t := browser.Ticket{ID: rand.Text(), Name: s.Auth.Author(r, ""), Role: role, Ends: now.Add(browser.LinkLasts).Unix(),
		Opens: now.Add(req.Lasts).Unix()}
	if r.TLS != nil {
		t.Keys = []cluster.Key{httpreq.Key(r)}
	} else if v, ok := s.Auth.Visitor(r); ok {
		t.ID, t.Keys, t.Opens = v.ID, v.Keys, min(t.Opens, v.Ends)
	}
	a := api.Link{Token: t.Sign(id.ID, id.Key), Role: role, Opened: time.Unix(t.Ends, 0).UTC(),
		Ends: time.Unix(t.Opens, 0).UTC(), URLs: []string{"https://" + id.Address + "/login"}}
	for _, o := range s.otherDashboards() {
		a.URLs = append(a.URLs, o.URL+"/login")
	}
	return a, nil
}
