package node

import (
	"slices"

	"quorate/config"
)

// Reached says whether this director reaches enough real servers of a virtual_server that a
// vrrp_instance tracks (track_service).
type Reached struct {
	Service string // VirtualServer.Short
	OK      bool
}

// TellReached is what the checker worker has to say to the vrrp worker: all tracked services,
// whenever one of them has changed. The vrrp worker goes on with the last word when the checker
// worker dies.
type TellReached struct{ Services []Reached }

func (Reached) event()      {}
func (TellReached) action() {}

// outcome is the same in words.
func (r Reached) outcome() string {
	if r.OK {
		return "this director reaches the real servers at least as well as the other directors do"
	}
	return "unreachable from this director"
}

// trackedService is a name that a track_service has, and the services with that name.
type trackedService struct {
	Reached
	of []*service
}

// trackedNames are the services that instances track, each once.
func trackedNames(c *config.Config) (names []string) {
	for _, i := range c.Instances {
		for _, t := range i.TrackServices {
			if !slices.Contains(names, t.Name) {
				names = append(names, t.Name)
			}
		}
	}
	return names
}

// track finds the services that instances depend on.
func (s *Services) track(c *config.Config) {
	was := len(s.tracked)
	s.tracked = nil
	for _, name := range trackedNames(c) {
		s.tracked = append(s.tracked, trackedService{Reached: Reached{Service: name}})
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
	a := TellReached{Services: make([]Reached, len(s.tracked))}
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
