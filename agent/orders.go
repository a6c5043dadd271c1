package agent

import (
	"slices"

	"quorate/config"
	"quorate/node"
)

// endsOrders finds what a new configuration does to orders.
func (s *Server) endsOrders(cfg *config.Config) config.Diagnostics {
	list, err := s.self.Gens.Orders()
	if err != nil || !slices.ContainsFunc(list, func(o node.ServerOrder) bool { return o.Service != "" }) {
		return nil
	}
	active, err := s.self.ActiveConfig()
	if err != nil {
		return nil
	}
	return node.JudgeOrders(active, cfg, list)
}
