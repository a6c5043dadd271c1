package agent

import (
	"quorate/agent/leases"
	"quorate/cluster/holder"
	"quorate/node/host/supervisor"
)

// openLeases prepares this director's part in who may own virtual addresses (takeover quorum).
func (s *Server) openLeases() {
	s.leases = leases.New(leases.Config{Self: s.self.Name(), Lost: s.peers.QuorumLostEverywhere,
		Tell: func(h holder.Holding) {
			s.workers.NotifyVRRP(supervisor.Message{Kind: supervisor.KindLeases, Holding: &h})
		}})
}
