package agent

import (
	_ "embed"
	"net/http"
	"strings"

	"quorate/agent/internal/httpapi"
	"quorate/agent/internal/httpreq"
	"quorate/agent/internal/overrides"
	"quorate/api"
)

// routes lists the requests of the API and the role that each needs. docs/reference/api.md has the same
// table.
func (s *Server) routes() []httpapi.Route {
	return []httpapi.Route{
		route("POST /api/v1/join", api.Anybody, s.members.HandleJoin),
		route("GET /api/v1/node", api.Viewer, s.handleNode),
		route("GET /api/v1/me", api.Viewer, func(r *http.Request) (any, error) {
			return api.Me{Name: s.auth.Author(r, ""), Role: httpreq.Role(r), Members: s.self.Members()}, nil
		}),
		route("GET /api/v1/status", api.Viewer, func(r *http.Request) (any, error) {
			return s.fleet.Status(r.Context()), nil
		}),
		route("GET /api/v1/services", api.Viewer, s.inspect.HandleServices),
		route("GET /api/v1/node/services", api.Viewer, s.inspect.HandleLocalServices),
		route("GET /api/v1/conns", api.Viewer, s.inspect.HandleConns),
		route("GET /api/v1/node/conns", api.Viewer, s.inspect.HandleLocalConns),
		route("GET /api/v1/traffic", api.Viewer, s.traffic.HandleHistory),
		route("GET /api/v1/flows", api.Viewer, s.connsync.HandleCluster),
		route("GET /api/v1/node/flows", api.Viewer, s.connsync.HandleLocal),
		route("GET /api/v1/node/source-nat", api.Viewer, s.connsync.HandleSourceNAT),
		route("GET /api/v1/node/program-conns", api.Viewer, s.overrides.HandleProgramConns),
		route("GET /api/v1/doctor", api.Viewer, s.inspect.HandleDoctor),
		route("GET /api/v1/node/doctor", api.Viewer, s.inspect.HandleLocalDoctor),
		route("GET /metrics", api.Viewer, s.metrics.Serve),
		route("GET /metrics/{file}", api.Viewer, s.inspect.HandleTargets),
		route("GET /api/v1/generations", api.Viewer, s.configs.HandleGenerations),
		route("GET /api/v1/history", api.Viewer, s.configs.HandleRetention),
		route("GET /api/v1/generations/{n}", api.Viewer, s.configs.HandleGeneration), // secrets are for admins
		route("GET /api/v1/entries", api.Viewer, s.events.Entries),
		route("GET /api/v1/events", api.Viewer, s.events.Events),
		route("GET /api/v1/openapi.json", api.Viewer, handleOpenAPI),
		route("POST /api/v1/key", api.Viewer, httpreq.JSON(s.auth.HandleUserRekey)),
		route("POST /api/v1/links", api.Viewer, httpreq.JSON(s.api.HandleLink)),
		route("POST /api/v1/push", api.Operator, httpreq.JSON(s.configs.HandlePush)),
		route("POST /api/v1/confirm", api.Operator, httpreq.JSON(s.configs.HandleConfirm)),
		route("POST /api/v1/real-servers/add", api.Operator, httpreq.JSON(s.configs.HandleAddServer)),
		route("POST /api/v1/real-servers/remove", api.Operator, httpreq.JSON(s.configs.HandleRemoveServer)),
		route("POST /api/v1/orders", api.Operator, httpreq.JSON(s.overrides.HandleServer)),
		route("POST /api/v1/moves", api.Operator, httpreq.JSON(s.overrides.HandleMove)),
		route("GET /api/v1/variables", api.Viewer, s.variables.HandleList),
		route("POST /api/v1/variables", api.Operator, httpreq.JSON(s.variables.HandleSet)),
		route("GET /api/v1/local", api.Viewer, s.overrides.HandleLocal),
		route("POST /api/v1/local/config", api.Operator, httpreq.JSON(s.configs.HandlePushLocal)),
		route("POST /api/v1/local/adopt", api.Operator, s.overrides.HandleAdopt),
		route("DELETE /api/v1/local", api.Operator, s.overrides.HandleDiscard),
		route("POST /api/v1/notify/test", api.Operator, s.notifier.HandleTest),
		route("POST /api/v1/history", api.Admin, httpreq.JSON(s.configs.HandleSetRetention)),
		route("GET /api/v1/tokens", api.Admin, s.members.HandleTokens),
		route("POST /api/v1/tokens", api.Admin, httpreq.JSON(s.members.HandleTokenCreate)),
		route("DELETE /api/v1/tokens/{hash}", api.Admin, s.members.HandleTokenRevoke),
		route("GET /api/v1/users", api.Admin, s.auth.HandleUsers),
		route("POST /api/v1/users", api.Admin, httpreq.JSON(s.auth.HandleUserAdd)),
		route("DELETE /api/v1/users/{name}", api.Admin, s.auth.HandleUserRemove),
		route("GET /api/v1/audit", api.Admin, s.events.Audit),
		route("GET /api/v1/node/audit", api.Admin, s.events.OwnAudit),
		route("DELETE /api/v1/members/{name}", api.Admin, s.members.HandleRemove),
		route(addressRoute, api.Admin, httpreq.JSON(s.members.HandleAddress)),
		route("POST /api/v1/members/{name}/key", api.Admin, s.members.HandleRekey),
		route("GET /api/v1/debug", api.Admin, s.inspect.HandleDebug),
		route("GET /api/v1/node/debug", api.Admin, s.inspect.HandleLocalDebug),
		route("GET /api/v1/snapshot", api.Admin, s.storeAdmin.HandleSnapshot),
		route("POST /api/v1/recover", api.Admin, s.storeAdmin.HandleRecover),
		route("POST /api/v1/store", api.Admin, httpreq.JSON(s.storeAdmin.HandleMigrate)),
		// Requests between directors.
		route("GET /api/v1/node/witness", api.Admin, s.peers.HandleQuery),
		route("GET /api/v1/node/flush", api.Admin, s.connsync.HandleFlush),
		route("GET /api/v1/node/traffic", api.Admin, s.traffic.HandleSamples),
		route("GET /api/v1/store", api.Admin, s.storeAdmin.HandleStore),
		route("POST /api/v1/check", api.Admin, httpreq.JSON(s.configs.HandleCheck)),
		route("POST /api/v1/withdraw", api.Admin, httpreq.JSON(s.configs.HandleWithdraw)),
		route("POST /api/v1/deliver", api.Admin, httpreq.JSON(s.notifier.HandleDeliver)),
		route("/", api.Viewer, func(r *http.Request) (any, error) {
			return nil, api.Errorf(api.CodeNotFound, "no such request: %s %s", r.Method, r.URL.Path)
		}),
	}
}

// refuseOnClone keeps a clone from making changes, which it would make in its original's name. The change of an address
// has its own check, because it is how a clone replaces an original that is gone.
func (s *Server) refuseOnClone(routes []httpapi.Route) []httpapi.Route {
	for i, r := range routes {
		if r.Pattern == "/" || strings.HasPrefix(r.Pattern, "GET ") || r.Pattern == addressRoute {
			continue
		}
		routes[i].Serve = func(req *http.Request) (any, error) {
			if c := s.locator.Clone(); c != nil {
				return nil, c.Refusal()
			}
			return r.Serve(req)
		}
	}
	return routes
}

const addressRoute = "POST /api/v1/members/{name}/address"

// openAPI describes every request. It is generated from the routes and their types by go test
// ./agent -run TestOpenAPI -rewrite.
//
//go:embed openapi.json
var openAPI []byte

func handleOpenAPI(*http.Request) (any, error) {
	return httpreq.File("application/json", openAPI), nil
}

func route(pattern string, needs api.Role, serve func(*http.Request) (any, error)) httpapi.Route {
	return httpapi.Route{Pattern: pattern, Needs: needs, Serve: serve}
}

func (s *Server) handleNode(r *http.Request) (any, error) {
	if r.URL.Query().Has(overrides.ExamineQuery) {
		s.workers.ExamineHost(r.Context())
	}
	return s.nodeStatus(), nil
}
