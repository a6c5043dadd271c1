package agent

import (
	_ "embed"
	"io"
	"net/http"

	"quorate/agent/internal/httpreq"
	"quorate/api"
)

// route is a request of the API: who may send it, and what answers it.
type route struct {
	pattern string
	needs   api.Role
	serve   func(*http.Request) (any, error)
}

// routes are who may do what. docs/security.md has the same table.
func (s *Server) routes() []route {
	return []route{
		{"POST /api/v1/join", api.Anybody, s.members.HandleJoin},
		{"GET /api/v1/node", api.Viewer, func(*http.Request) (any, error) { return s.nodeStatus(), nil }},
		{"GET /api/v1/me", api.Viewer, func(r *http.Request) (any, error) {
			return api.Me{Name: s.auth.Author(r, ""), Role: httpreq.Role(r), Members: s.self.Members()}, nil
		}},
		{"GET /api/v1/status", api.Viewer, func(r *http.Request) (any, error) {
			return s.fleet.Status(r.Context()), nil
		}},
		{"GET /api/v1/services", api.Viewer, s.handleServices},
		{"GET /api/v1/node/services", api.Viewer, s.handleOwnServices},
		{"GET /api/v1/conns", api.Viewer, s.handleConns},
		{"GET /api/v1/node/conns", api.Viewer, s.handleOwnConns},
		{"GET /api/v1/flows", api.Viewer, s.connsync.HandleCluster},
		{"GET /api/v1/node/flows", api.Viewer, s.connsync.HandleLocal},
		{"GET /api/v1/node/source-nat", api.Viewer, s.connsync.HandleSourceNAT},
		{"GET /api/v1/doctor", api.Viewer, s.handleDoctor},
		{"GET /api/v1/node/doctor", api.Viewer, s.handleOwnDoctor},
		{"GET /metrics", api.Viewer, s.metrics.Serve},
		{"GET /metrics/{file}", api.Viewer, s.handleDirectors},
		{"GET /api/v1/generations", api.Viewer, s.handleGenerations},
		{"GET /api/v1/history", api.Viewer, s.handleKeep},
		{"GET /api/v1/generations/{n}", api.Viewer, s.handleGeneration}, // secrets are for admins
		{"GET /api/v1/entries", api.Viewer, s.events.Entries},
		{"GET /api/v1/events", api.Viewer, s.events.Events},
		{"GET /api/v1/openapi.json", api.Viewer, handleOpenAPI},
		{"POST /api/v1/key", api.Viewer, s.auth.HandleUserRekey},
		{"POST /api/v1/links", api.Viewer, s.handleLink},
		{"POST /api/v1/push", api.Operator, s.handlePush},
		{"POST /api/v1/confirm", api.Operator, s.handleConfirm},
		{"POST /api/v1/orders", api.Operator, s.overrides.HandleServer},
		{"POST /api/v1/moves", api.Operator, s.overrides.HandleMove},
		{"POST /api/v1/notify/test", api.Operator, s.handleNotifyTest},
		{"POST /api/v1/history", api.Admin, s.handleKeepSet},
		{"GET /api/v1/tokens", api.Admin, s.members.HandleTokens},
		{"POST /api/v1/tokens", api.Admin, s.members.HandleTokenCreate},
		{"DELETE /api/v1/tokens/{hash}", api.Admin, s.members.HandleTokenRevoke},
		{"GET /api/v1/users", api.Admin, s.auth.HandleUsers},
		{"POST /api/v1/users", api.Admin, s.auth.HandleUserAdd},
		{"DELETE /api/v1/users/{name}", api.Admin, s.auth.HandleUserRemove},
		{"GET /api/v1/audit", api.Admin, s.events.Audit},
		{"GET /api/v1/node/audit", api.Admin, s.events.OwnAudit},
		{"DELETE /api/v1/members/{name}", api.Admin, s.members.HandleRemove},
		{"POST /api/v1/members/{name}/address", api.Admin, s.members.HandleAddress},
		{"POST /api/v1/members/{name}/key", api.Admin, s.members.HandleRekey},
		{"GET /api/v1/debug", api.Admin, s.handleDebug},
		{"GET /api/v1/node/debug", api.Admin, s.handleOwnDebug},
		{"GET /api/v1/snapshot", api.Admin, s.storeAdmin.HandleSnapshot},
		{"POST /api/v1/recover", api.Admin, s.storeAdmin.HandleRecover},
		{"POST /api/v1/store", api.Admin, s.storeAdmin.HandleMigrate},
		// what directors ask each other
		{"GET /api/v1/node/witness", api.Admin, s.peers.HandleQuery},
		{"GET /api/v1/store", api.Admin, s.storeAdmin.HandleStore},
		{"POST /api/v1/check", api.Admin, s.handleCheck},
		{"POST /api/v1/withdraw", api.Admin, s.handleWithdraw},
		{"POST /api/v1/deliver", api.Admin, s.handleDeliver},
		{"/", api.Viewer, func(r *http.Request) (any, error) {
			return nil, api.Errorf(api.CodeNotFound, "no such request: %s %s", r.Method, r.URL.Path)
		}},
	}
}

// handler serves the API. who says what the sender of a request may do.
func (s *Server) handler(who func(*http.Request) api.Role) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "ok\n")
	})
	for _, q := range s.routes() {
		serve := func(w http.ResponseWriter, r *http.Request) {
			if role := who(r); !role.May(q.needs) {
				writeError(w, s.auth.Deny(r, role, q.needs))
				return
			}
			if err := s.auth.Recheck(r, who, q.needs); err != nil {
				writeError(w, api.AsError(err))
				return
			}
			if r.TLS != nil && r.Method == http.MethodPost {
				done, err := s.gate.Conns.Turn(r.Context(), httpreq.Key(r))
				if err != nil {
					return // the sender has gone away
				}
				defer done()
			}
			answer(w, httpreq.WithRole(r, who(r)), q.serve)
		}
		mux.HandleFunc(q.pattern, func(w http.ResponseWriter, r *http.Request) {
			if r.Method != http.MethodGet {
				s.cfg.Procs.Busy()
			}
			switch {
			case q.needs == api.Anybody:
				answer(w, r, q.serve)
			case (isChange(r) || !who(r).May(q.needs)) && s.auth.IsKnown(r):
				s.audited(w, r, serve)
			default:
				serve(w, r)
			}
		})
	}
	return mux
}

// openAPI describes every request. go test ./agent -run TestOpenAPI -rewrite writes it, from the
// routes and the types that their handlers read and answer.
//
//go:embed openapi.json
var openAPI []byte

func handleOpenAPI(*http.Request) (any, error) {
	return func(w http.ResponseWriter) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write(openAPI) // the client is gone, there is no one to tell
	}, nil
}
