package config

import "slices"

// PrimaryFollowers returns the instances that can be MASTER only while a "primary" script passes.
func (c *Config) PrimaryFollowers() map[string]bool {
	required := func(t Track) bool {
		return slices.ContainsFunc(c.Scripts, func(s *Script) bool {
			weighted := t.Weight.V != 0 || !t.Weight.Set && s.Weight.V != 0
			reversed := t.Reverse || s.Reverse && !t.NoReverse
			return s.Name == t.Name && s.Primary.V && !weighted && !reversed
		})
	}
	names := map[string]bool{}
	for _, in := range c.Instances {
		names[in.Name] = slices.ContainsFunc(in.TrackScripts, required)
	}
	for _, g := range c.SyncGroups {
		follows := slices.ContainsFunc(g.TrackScripts, required) ||
			slices.ContainsFunc(g.Members, func(m Value[string]) bool { return names[m.V] })
		for _, m := range g.Members {
			names[m.V] = follows
		}
	}
	return names
}
