package httpapi

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"

	"quorate/agent/internal/auth"
	"quorate/agent/internal/httpreq"
	"quorate/agent/internal/local"
	"quorate/agent/internal/localstore"
	"quorate/agent/internal/locator"
	"quorate/agent/internal/peers"
	"quorate/api"
	"quorate/cluster"
	"quorate/cluster/raftstore"
	"quorate/internal/base/procs"
)

// Route is one request of the API.
type Route struct {
	Pattern string
	Needs   api.Role
	// Serve returns a value to send as JSON, or a func(http.ResponseWriter) that writes the response.
	Serve func(*http.Request) (any, error)
}

// Server serves the API.
type Server struct {
	Self    *local.Self
	Store   *localstore.Manager
	Gate    *auth.Gate
	Auth    *auth.Authenticator
	Peers   *peers.Set
	Procs   *procs.Governor
	Locator *locator.Service
	// FindGroup returns the raft group of connection sync that a member asks for.
	FindGroup func(name string) *raftstore.Group

	routes []Route
	remote http.Handler // for callers with a TLS key
}

// SetRoutes must be called once, before any request is served.
func (s *Server) SetRoutes(routes []Route) {
	s.routes = routes
	s.remote = s.Handler(s.Auth.RoleByKey)
}

// Handler serves the routes. roleOf returns the caller's role.
func (s *Server) Handler(roleOf func(*http.Request) api.Role) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "ok\n")
	})
	for _, q := range s.routes {
		serve := func(w http.ResponseWriter, r *http.Request) {
			if role := roleOf(r); !role.May(q.Needs) {
				writeError(w, s.Auth.Deny(r, role, q.Needs))
				return
			}
			if err := s.Auth.Recheck(r, roleOf, q.Needs); err != nil {
				writeError(w, s.Store.Explain(err))
				return
			}
			if r.TLS != nil && r.Method == http.MethodPost {
				done, err := s.Gate.Conns.Turn(r.Context(), httpreq.Key(r))
				if err != nil {
					return // the client has disconnected
				}
				defer done()
			}
			s.respond(w, httpreq.WithRole(r, roleOf(r)), q.Serve)
		}
		mux.HandleFunc(q.Pattern, func(w http.ResponseWriter, r *http.Request) {
			if r.Method != http.MethodGet {
				s.Procs.Busy()
			}
			switch {
			case q.Needs == api.Anybody:
				s.respond(w, r, q.Serve)
			case (isChange(r) || !roleOf(r).May(q.Needs)) && s.Auth.IsKnown(r):
				s.audited(w, r, serve)
			default:
				serve(w, r)
			}
		})
	}
	return mux
}

// respond writes the result of a handler.
func (s *Server) respond(w http.ResponseWriter, r *http.Request, f func(*http.Request) (any, error)) {
	r.Body = http.MaxBytesReader(w, r.Body, api.MaxBody)
	v, err := f(r)
	if err != nil {
		writeError(w, s.Store.Explain(err))
		return
	}
	if st, ok := v.(func(http.ResponseWriter)); ok {
		st(w)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(v) // fails only if the client has disconnected
}

func writeError(w http.ResponseWriter, e *api.Error) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(e.Code.HTTPStatus())
	_ = json.NewEncoder(w).Encode(e)
}

// ServeStreamRequest serves a request that arrived on a member's stream as if it had its own
// connection.
func (s *Server) ServeStreamRequest(ctx context.Context, _ cluster.Member, conn net.Conn,
	request []byte) ([]byte, error) {
	req, err := http.ReadRequest(bufio.NewReader(bytes.NewReader(request)))
	if err != nil {
		return nil, err
	}
	c, ok := conn.(*tls.Conn)
	if !ok {
		return nil, errors.New("the connection does not use TLS")
	}
	state := c.ConnectionState()
	req.TLS, req.RemoteAddr = &state, conn.RemoteAddr().String()
	w := &bufferedResponse{header: http.Header{}, status: http.StatusOK}
	s.remote.ServeHTTP(w, req.WithContext(httpreq.WithConn(ctx, conn)))
	res := http.Response{StatusCode: w.status, ProtoMajor: 1, ProtoMinor: 1, Header: w.header,
		Body: io.NopCloser(&w.body), ContentLength: int64(w.body.Len())}
	var out bytes.Buffer
	err = res.Write(&out)
	return out.Bytes(), err
}

// bufferedResponse is a response that is sent once it is complete.
type bufferedResponse struct {
	header http.Header
	status int
	body   bytes.Buffer
}

func (r *bufferedResponse) Header() http.Header         { return r.header }
func (r *bufferedResponse) WriteHeader(status int)      { r.status = status }
func (r *bufferedResponse) Write(b []byte) (int, error) { return r.body.Write(b) }
