package agent

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"net"
	"net/http"
	"slices"
	"time"

	"quorate/agent/browser"
	"quorate/agent/identity"
	"quorate/agent/inbound"
	"quorate/agent/internal/auth"
	"quorate/agent/internal/httpreq"
	"quorate/api"
	"quorate/cluster"
	"quorate/node"
	"quorate/web"
)

// dashboard serves browsers on the port of the cluster. What a visitor does there goes through the
// same API as everything else, in his name.
type dashboard struct {
	s     *Server
	certs browser.Certificates
	page  *web.Server
	conns *inbound.Queue // of browsers
	calls *inbound.Queue // to the API, from within this process
	way   *http.Transport
}

func (s *Server) newDashboard(addr net.Addr) *dashboard {
	d := &dashboard{s: s, certs: browser.Certificates{Dir: s.self.Dir}, conns: inbound.NewQueue(addr),
		calls: inbound.NewQueue(addr)}
	d.certs.Unusable = func(err error) {
		s.self.Log.Warn("the dashboard uses a self-signed certificate", "error", err, "next",
			"put the certificate and key into the file named in the error, and make the file readable by "+
				"the user \"quorate\"")
	}
	d.way = &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		near, far := net.Pipe()
		d.calls.Push(ctx, auth.Internal{Conn: far})
		return near, nil
	}, IdleConnTimeout: time.Minute}
	d.page = web.New(web.Config{Client: d.client("", ""), Who: d.who, Enter: d.enter, Leave: d.leave,
		Stay: d.stay, Others: d.others, Token: d.token, Now: s.self.Now})
	return d
}

// start serves until close.
func (d *dashboard) start(run func(func())) (end func()) {
	api := memberHTTP(d.s.handler(d.s.auth.RoleByTicket))
	pages := memberHTTP(d.page)
	pages.MaxHeaderBytes = 16 << 10
	run(func() { _ = api.Serve(d.calls) }) // these end with ErrServerClosed
	run(func() { _ = pages.Serve(d.conns) })
	return func() {
		_ = d.conns.Close()
		_ = pages.Close()
		d.page.Close()
		d.way.CloseIdleConnections()
		_ = d.calls.Close()
		_ = api.Close()
	}
}

// tls is for a client that cannot take the certificate of a director: a browser.
func (d *dashboard) tls(h *tls.ClientHelloInfo) (*tls.Config, error) {
	if slices.Contains(h.SignatureSchemes, tls.Ed25519) {
		return nil, nil
	}
	id := d.s.self.ID()
	cert, err := d.certs.Get(id.Name, id.Address)
	if err != nil {
		d.s.self.Log.Warn("cannot serve the dashboard", "error", err)
		return nil, err
	}
	return &tls.Config{MinVersion: tls.VersionTLS12, NextProtos: []string{identity.ProtoHTTP},
		Certificates: []tls.Certificate{*cert}, SessionTicketsDisabled: true}, nil
}

// client asks this director in a visitor's name; without one as the page itself, which only looks.
func (d *dashboard) client(ticket, from string) *api.Client {
	return api.NewRemoteClient(d.s.self.Name(), fromInside{d.way, ticket, from})
}

type fromInside struct {
	way          *http.Transport
	ticket, from string
}

func (f fromInside) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.URL.Scheme = "http"
	r.Header.Set(auth.TicketHeader, f.ticket)
	r.Header.Set(auth.FromHeader, f.from)
	return f.way.RoundTrip(r)
}

// who reads the ticket that a browser has shown.
func (d *dashboard) who(r *http.Request, pass string) (v web.Visitor, ok bool) {
	t, err := d.s.auth.Ticket(pass)
	if err != nil || t.Opens != 0 {
		return v, false
	}
	return web.Visitor{Name: t.Name, Role: t.Role, Key: t.Keys[0].String(), Client: d.client(pass, r.RemoteAddr)},
		true
}

// stay keeps a flood of strangers from ending the connection of a page that is kept up to date.
func (d *dashboard) stay(r *http.Request) (end func()) {
	c, _ := httpreq.Conn(r).(*tls.Conn)
	g, ok := inbound.Of(c)
	if !ok {
		return func() {}
	}
	return d.s.gate.Conns.Keep(g)
}

func (d *dashboard) enter(r *http.Request, token string) (pass string, ends time.Time, err error) {
	t, err := d.s.auth.Ticket(token)
	if err == nil && t.Opens == 0 {
		err = api.Errorf(api.CodeDenied, "that token belongs to an existing browser session and cannot be "+
			"used to log in")
	}
	if err != nil {
		// nobody can guess one
		d.s.self.Log.Debug("invalid dashboard token", "from", r.RemoteAddr, "error", err)
		return "", ends, err
	}
	t.Ends, t.Opens = t.Opens, 0
	return d.sign(t), time.Unix(t.Ends, 0), nil
}

func (d *dashboard) sign(t browser.Ticket) string {
	id := d.s.self.ID()
	return t.Sign(id.ID, id.Key)
}

// leave ends a log-in on all directors, also in other browsers that have opened the same link.
func (d *dashboard) leave(r *http.Request, pass string) error {
	t, err := d.s.auth.Ticket(pass)
	if err != nil {
		return nil //nolint:nilerr // it lets nobody in any more
	}
	from, _, _ := net.SplitHostPort(r.RemoteAddr)
	e := node.Entry{Node: d.s.self.Name(), Event: node.EventAuditChange, Instance: t.Name,
		Trigger: "dashboard, from " + from, To: "log out", Time: d.s.self.Now().UTC(), Detail: "done"}
	if err = d.s.auth.LogOut(r.Context(), t); err != nil {
		e.Detail, e.Warn = "failed: "+api.AsError(err).Message, true
	}
	d.s.self.Audit(e)
	return err
}

func (d *dashboard) others() (out []web.Other) {
	for _, m := range d.s.self.Members() {
		if m.ID != d.s.self.ID().ID {
			out = append(out, web.Other{Name: m.Name, URL: "https://" + m.Address})
		}
	}
	return out
}

// token lets a visitor into the dashboard of another director.
func (d *dashboard) token(pass string) string {
	t, err := d.s.auth.Ticket(pass)
	if err != nil {
		return ""
	}
	t.Opens, t.Ends = t.Ends, min(t.Ends, d.s.self.Now().Add(browser.PassLasts).Unix())
	return d.sign(t)
}

// handleLink makes a link by which a browser gets in, with no more rights than who asks for it has.
func (s *Server) handleLink(r *http.Request) (any, error) {
	var req api.LinkRequest
	if err := httpreq.ReadJSON(r, &req); err != nil {
		return nil, err
	}
	role := httpreq.Role(r)
	if req.Role != "" {
		if !req.Role.Known() || !role.May(req.Role) {
			return nil, api.Errorf(api.CodeDenied, "%s cannot grant the role %q", s.auth.Author(r, ""),
				req.Role)
		}
		role = req.Role
	}
	if req.Lasts == 0 {
		req.Lasts = browser.SessionLasts
	}
	if req.Lasts < time.Minute || req.Lasts > browser.MaxSession {
		return nil, api.Errorf(api.CodeUsage, "a login must last between a minute and a year, not %v", req.Lasts)
	}
	httpreq.Describe(r, "dashboard --link for %s, %v", role.WithArticle(), req.Lasts)
	id, now := s.self.ID(), s.self.Now()
	t := browser.Ticket{ID: rand.Text(), Name: s.auth.Author(r, ""), Role: role, Ends: now.Add(browser.LinkLasts).Unix(),
		Opens: now.Add(req.Lasts).Unix()}
	if r.TLS != nil {
		t.Keys = []cluster.Key{httpreq.Key(r)}
	} else if v, ok := s.auth.Visitor(r); ok {
		t.ID, t.Keys, t.Opens = v.ID, v.Keys, min(t.Opens, v.Ends)
	}
	a := api.Link{Token: t.Sign(id.ID, id.Key), Role: role, Opened: time.Unix(t.Ends, 0).UTC(),
		Ends: time.Unix(t.Opens, 0).UTC(), URLs: []string{"https://" + id.Address + "/login"}}
	for _, o := range s.dashboard.others() {
		a.URLs = append(a.URLs, o.URL+"/login")
	}
	return a, nil
}
