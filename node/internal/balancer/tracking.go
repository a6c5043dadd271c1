package balancer

import (
	"net/netip"
	"slices"

	"quorate/config"
	"quorate/node/announce"
	"quorate/node/internal/event"
)

// tracking tells the vrrp worker whether the services named in track_service are reachable.
type tracking struct {
	states   []event.Reached
	services [][]*service // for each state, those with its name
	changed  bool         // since the last TellReached
}

func (t *tracking) configure(c *config.Config, services []*service) {
	names := event.TrackedServices(c)
	*t = tracking{changed: len(t.states)+len(names) > 0,
		states: make([]event.Reached, len(names)), services: make([][]*service, len(names))}
	if len(names) == 0 {
		return
	}
	for k, name := range names {
		t.states[k].Service = name
	}
	for _, v := range services {
		if k := slices.Index(names, v.cfg.Short()); k >= 0 {
			t.services[k] = append(t.services[k], v)
		}
	}
}

func (t *tracking) update(out *outbox, p *peers, routes *announce.Announcer) {
	for k, state := range each(t.states) {
		voting := p.enabled && p.alive(out.now) > 1
		ok := !slices.ContainsFunc(t.services[k], func(v *service) bool { return v.unreachable(voting) })
		switch {
		case len(t.services[k]) > 0:
		case state.Service == config.TrackBGP:
			ok = !routes.Isolated()
		case state.Service == event.TrackBGP4:
			ok = !routes.IsolatedFor(netip.IPv4Unspecified())
		case state.Service == event.TrackBGP6:
			ok = !routes.IsolatedFor(netip.IPv6Unspecified())
		}
		state.OK, t.changed = ok, t.changed || ok != state.OK
	}
	if t.changed {
		t.changed = false
		out.Emit(event.TellReached{Services: slices.Clone(t.states)})
	}
}

// unreachable reports whether this director cannot reach a service. Directors that vote all agree on
// the service quorum, so there it means that only this one fails to: dead servers do not move the VIP.
func (v *service) unreachable(voting bool) bool {
	if !voting {
		return !v.pool.Held()
	}
	overruled := false
	for c := range checksOf(v) {
		if c.shared == nil || !c.shared.voted {
			continue
		}
		if c.shared.own.Up {
			return false
		}
		overruled = overruled || c.shared.overruled
	}
	return overruled
}
