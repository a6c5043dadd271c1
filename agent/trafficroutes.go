package agent

import (
	"quorate/agent/internal/httpapi"
	"quorate/api"
)

// trafficRoutes lists the requests for the traffic history.
func (s *Server) trafficRoutes() []httpapi.Route {
	return []httpapi.Route{
		route("GET /api/v1/traffic", api.Viewer, s.traffic.HandleHistory),
		route("GET /api/v1/node/traffic", api.Admin, s.traffic.HandleSamples),
	}
}
