package balancer

import (
	"slices"
	"time"

	"al.essio.dev/pkg/shellescape"

	"quorate/node/internal/event"
)

// flap is a real server that comes back and fails again.
type flap struct {
	service, server string
	times           int
	first, last     time.Duration
}

const (
	flapSpan  = 10 * time.Minute // a server that fails sooner after its return flaps
	flapTimes = 3                // before it is told
	flapRows  = 16               // a network that flaps must not fill a status
)

// flapped notes a failure. A server that was up for long makes no row, nor does one that has not
// failed before: a push that adds a dead server again and again is no flapping.
func (s *Services) flapped(v *service, r *server) {
	again := r.failed
	if r.failed = true; !again || s.now-r.changed > flapSpan {
		return
	}
	s.flaps = slices.DeleteFunc(s.flaps, func(f flap) bool { return s.now-f.last > flapSpan })
	at := slices.IndexFunc(s.flaps, func(f flap) bool { return f.service == v.name && f.server == r.name() })
	if at < 0 {
		if len(s.flaps) == flapRows {
			return
		}
		at, s.flaps = len(s.flaps), append(s.flaps, flap{service: v.name, server: r.name(), first: s.now})
	}
	s.flaps[at].times++
	s.flaps[at].last = s.now
}

// forgetFlaps drops servers that a new configuration does not have, or checks in another way.
func (s *Services) forgetFlaps() {
	s.flaps = slices.DeleteFunc(s.flaps, func(f flap) bool {
		v := s.named[f.service]
		return v == nil || !slices.ContainsFunc(v.servers,
			func(r *server) bool { return r.failed && r.name() == f.server })
	})
}

// flapping tells of such servers, also while they are up.
func (s *Services) flapping(now time.Duration) (out []event.Condition) {
	for _, f := range s.flaps {
		v := s.named[f.service]
		if v == nil || f.times < flapTimes || now-f.last > flapSpan {
			continue
		}
		c := event.Condition{Kind: event.EventCheckFlapping, Subject: f.service + " > " + f.server, SinceAt: f.first,
			Text: "is flapping between up and down", Todo: "clusterctl events " +
				shellescape.Quote(f.server)}
		if v.cfg.FlapDamping.V == 0 {
			c.Todo += "; set flap_damping in its virtual_server to keep it out of service until it is stable"
		}
		out = append(out, c)
	}
	return out
}
