package balancer

import (
	"slices"

	"quorate/config"
	"quorate/node/internal/event"
)

// trackedService is a name that a track_service has, and the services with that name.
type trackedService struct {
	event.Reached
	of []*service
}

// track finds the services that instances depend on.
func (s *Services) track(c *config.Config) {
	was := len(s.tracked)
	s.tracked = nil
	for _, name := range event.TrackedServices(c) {
		s.tracked = append(s.tracked, trackedService{Reached: event.Reached{Service: name}})
	}
	s.untold = was+len(s.tracked) > 0
	if len(s.tracked) == 0 {
		return
	}
	for _, v := range s.services {
		name := v.cfg.Short()
		if at := slices.IndexFunc(s.tracked, func(t trackedService) bool {
			return t.Service == name
		}); at >= 0 {
			s.tracked[at].of = append(s.tracked[at].of, v)
		}
	}
}

// reach tells the vrrp worker what has changed.
func (s *Services) reach() {
	for k := range s.tracked {
		t := &s.tracked[k]
		if ok := !slices.ContainsFunc(t.of, s.blindTo); ok != t.OK {
			t.OK, s.untold = ok, true
		}
	}
	if !s.untold {
		return
	}
	s.untold = false
	a := event.TellReached{Services: make([]event.Reached, len(s.tracked))}
	for k, t := range s.tracked {
		a.Services[k] = t.Reached
	}
	s.emit(a)
}

// blindTo reports whether this director does not reach a service. Directors that judge together all
// say the same of the quorum; there it is blind if it is alone in that, and the address stays where
// it is when the servers are dead.
func (s *Services) blindTo(v *service) bool {
	if !s.sharing.on || s.sharing.alive(s.now) == 1 {
		return !v.pool.Held()
	}
	overruled := false
	for _, r := range v.servers {
		for _, c := range r.checks {
			if c.shared == nil || !c.shared.said {
				continue
			}
			if c.shared.own.Up {
				return false
			}
			overruled = overruled || c.shared.lost
		}
	}
	return overruled
}
