package host

import (
	"quorate/config"
	"quorate/node/host/evidence"
	"quorate/node/host/examine"
)

// examined answers who asks how this host is.
func (s *services) examined(q inquiry, cfg *config.Config) {
	busy := &s.looking
	if q.Evidence > 0 {
		busy = &s.packing
	}
	if !busy.CompareAndSwap(false, true) {
		q.tell(nil, errExamining)
		return
	}
	defer busy.Store(false)
	gens := s.gens
	if s.cfg.Alone {
		gens = nil
	}
	r, err := guarded(s.log, func() (any, error) {
		if q.Evidence > 0 {
			return evidence.Host(s.bg, evidence.ScrubberOf(gens), q.Evidence), nil
		}
		return examine.Report(s.bg, cfg, gens, s.node, examine.ListenFor), nil
	})
	q.tell(r, err)
}

// answerSourceNAT reports which virtual servers the firewall rewrites.
func (s *services) answerSourceNAT(q inquiry, cfg *config.Config) {
	q.tell(guarded(s.log, func() (any, error) { return examine.SourceNAT(s.bg, cfg) }))
}
