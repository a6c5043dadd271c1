package agent

import (
	"net/netip"
	"slices"

	"quorate/config"
	"quorate/node/host/judge"
)

// judge finds what this host lacks for a configuration, or does not let it do. Without ifs nothing
// is said about interfaces.
func (s *Server) judge(cfg *config.Config, ifs map[string][]netip.Prefix) (found config.Diagnostics) {
	found = s.workers.Lacking(cfg)
	// said by clusterd -t; a push need not say it every time
	found = slices.DeleteFunc(found, func(d config.Diagnostic) bool { return d.Code == judge.CodeNoSecurity })
	if keys, err := s.self.Gens.AdvertKeys(); cfg.SignsForCluster() && (err != nil || keys.Number == 0) {
		found = append(found, noKeys(cfg))
	}
	if ifs != nil {
		found = append(found, judge.Networks(cfg, ifs, judge.AnyDirector)...)
	}
	return append(found, s.endsOrders(cfg)...)
}
