package elector

import "quorate/config"

// routedBy are the interfaces whose failure is a fault: of routes with dev and rules with iif or
// oif, unless no_track is written (keepalived 2.2.7).
func routedBy(c *config.Instance) []string {
	var out []string
	for _, r := range c.VirtualRoutes {
		if r.Dev != "" && !r.NoTrack {
			out = append(out, r.Dev)
		}
	}
	for _, r := range c.VirtualRules {
		if !r.NoTrack {
			out = append(out, r.Interfaces()...)
		}
	}
	return out
}

// trackedStatic is, by the name of an instance, the interfaces whose failure is a fault of it
// because its track_group is written on a static line (keepalived 2.2.7, measured: what somebody
// deletes is put back, and no fault).
func trackedStatic(c *config.Config) map[string][]string {
	out := map[string][]string{}
	add := func(group string, devs ...string) {
		for _, g := range c.TrackGroups {
			if g.Name != group {
				continue
			}
			for _, m := range g.Members {
				out[m.V] = append(out[m.V], devs...)
			}
		}
	}
	for _, a := range c.StaticAddresses {
		if group, ok := a.Option("track_group"); ok {
			add(group, c.StaticDev(a))
		}
	}
	for _, r := range c.StaticRoutes {
		if group, ok := r.Option("track_group"); ok && r.Dev != "" {
			add(group, r.Dev)
		}
	}
	for _, r := range c.StaticRules {
		if group, ok := r.Option("track_group"); ok {
			add(group, r.Interfaces()...)
		}
	}
	return out
}
