package balancer

import (
	"slices"
	"time"

	"al.essio.dev/pkg/shellescape"

	"quorate/node/internal/event"
)

const (
	flapWindow     = 10 * time.Minute // a server that fails this soon after recovering is flapping
	flapLimit      = 3                // failures until it is reported
	maxFlapServers = 16               // a flapping network must not flood the status
)

// flapCounts counts recurring events by key, in order of first occurrence.
type flapCounts[K comparable] []flapCount[K]

type flapCount[K comparable] struct {
	key         K
	times       int
	first, last time.Duration
}

// count records an event. It forgets keys that were quiet for window, and tracks at most maxKeys.
func (list *flapCounts[K]) count(now time.Duration, key K, window time.Duration, maxKeys int) {
	*list = slices.DeleteFunc(*list, func(f flapCount[K]) bool { return now-f.last > window })
	if at := slices.IndexFunc(*list, func(f flapCount[K]) bool { return f.key == key }); at >= 0 {
		(*list)[at].times++
		(*list)[at].last = now
	} else if len(*list) < maxKeys {
		*list = append(*list, flapCount[K]{key, 1, now, now})
	}
}

type serverKey struct{ service, server string }

// serverFlaps detects real servers that keep recovering and failing again.
type serverFlaps struct{ list flapCounts[serverKey] }

// failed records a failure, unless the server was up for long or has never failed before: pushing a
// dead server repeatedly is not flapping.
func (s *serverFlaps) failed(now time.Duration, v *service, r *server) {
	if r.hasFailed && now-r.changedAt <= flapWindow {
		s.list.count(now, serverKey{v.name, r.name()}, flapWindow, maxFlapServers)
	}
	r.hasFailed = true
}

// prune forgets the servers that a new configuration removes or checks differently.
func (s *serverFlaps) prune(byName map[string]*service) {
	s.list = slices.DeleteFunc(s.list, func(f flapCount[serverKey]) bool {
		v := byName[f.key.service]
		return v == nil ||
			!slices.ContainsFunc(v.servers, func(r server) bool { return r.hasFailed && r.name() == f.key.server })
	})
}

// conditions lists the flapping servers, including those that are up at the moment.
func (s *serverFlaps) conditions(now time.Duration, byName map[string]*service) (out []event.Condition) {
	for _, f := range s.list {
		v := byName[f.key.service]
		if v == nil || f.times < flapLimit || now-f.last > flapWindow {
			continue
		}
		c := event.Condition{Kind: event.EventCheckFlapping, Subject: v.name + serverSeparator + f.key.server,
			SinceAt: f.first, Text: "the real server is flapping between up and down",
			Todo: "clusterctl events " + shellescape.Quote(f.key.server)}
		if v.cfg.FlapDamping.V == 0 {
			c.Todo += "; to keep the real server out of service until it is stable, set flap_damping " +
				"in the virtual_server"
		}
		out = append(out, c)
	}
	return out
}
