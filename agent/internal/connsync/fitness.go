package connsync

import (
	"net/netip"
	"slices"
	"sync"

	"quorate/agent/internal/workers"
	"quorate/api"
	"quorate/node"
	"quorate/node/host/supervisor"
)

// lastFitness is what the vrrp worker is to know of this director's fitness. The checker worker's part passes
// through here so that it follows that worker's reports to connection sync.
type lastFitness struct {
	mu   sync.Mutex // held while sending, to keep the order
	last node.Fitness
}

// SetFitness passes the checker worker's report on.
func (s *Service) SetFitness(f node.Fitness) {
	s.fitness.mu.Lock()
	defer s.fitness.mu.Unlock()
	s.fitness.last.Instances = f.Instances
	s.sendFitness()
}

// RepeatFitness is for a vrrp worker that has just started.
func (s *Service) RepeatFitness() {
	s.fitness.mu.Lock()
	defer s.fitness.mu.Unlock()
	if last := s.fitness.last; len(last.Instances)+len(last.Lacking) > 0 {
		s.sendFitness()
	}
}

// reported returns the status for a client. The fitness is updated first, so that a drain that follows "in sync" is
// not refused for an earlier loss.
func (s *Service) reported() api.Flows {
	f := s.Status()
	s.setLacking(f)
	return f
}

// setLacking reports the VIPs whose connections a repair has not brought into the kernel.
func (s *Service) setLacking(f api.Flows) {
	var vips []netip.Addr
	if f.Audit != nil {
		vips = f.Audit.LastingVIPs
	}
	s.fitness.mu.Lock()
	defer s.fitness.mu.Unlock()
	if !slices.Equal(vips, s.fitness.last.Lacking) {
		s.fitness.last.Lacking = vips
		s.sendFitness()
	}
}

func (s *Service) sendFitness() {
	if s.workers.Has(workers.VRRP) {
		s.workers.NotifyVRRP(supervisor.Message{Kind: supervisor.KindFitness, Fitness: new(s.fitness.last)})
	}
}
