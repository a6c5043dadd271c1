package push

import (
	"context"
	"maps"
	"slices"

	"quorate/api"
	"quorate/config"
	"quorate/node"
	"quorate/node/directors"
)

// changedPrimaries names the "primary" scripts that the push adds or changes on any director. They are tried
// before the commit, because applying them on the replicas first would reveal nothing. A push that cannot be
// rolled back has none.
func (p *push) changedPrimaries() (names []string) {
	if p.m.Trial == nil || p.edit || !slices.ContainsFunc(slices.Collect(maps.Values(p.configs)),
		func(c *config.Config) bool { return c != nil && len(c.Primaries()) > 0 }) {
		return nil
	}
	g, err := p.generation(p.baseNumber())
	if err != nil {
		return nil
	}
	for name, was := range p.Renderer.Configs(g.Main, g.Files, slices.Collect(maps.Keys(p.configs))) {
		if was == nil || p.configs[name] == nil {
			continue
		}
		for _, s := range p.configs[name].Primaries() {
			if !slices.ContainsFunc(was.Primaries(),
				func(o *config.Script) bool { return o.Name == s.Name && o.Question() == s.Question() }) {
				names = append(names, s.Name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// spares reports whether a script is not tried, because a dry run starts no program.
func (p *push) spares(script string) bool {
	return p.req.DryRun && slices.ContainsFunc(slices.Collect(maps.Values(p.configs)), func(c *config.Config) bool {
		return c != nil && slices.ContainsFunc(c.Scripts,
			func(s *config.Script) bool { return s.Name == script && s.Check == nil })
	})
}

// results returns what each director that will run a script has answered.
func (p *push) results(script string) map[string][]node.TrackerStatus {
	out := map[string][]node.TrackerStatus{}
	for _, o := range p.opinions {
		if c := p.configs[o.name]; c == nil ||
			!slices.ContainsFunc(c.Primaries(), func(s *config.Script) bool { return s.Name == script }) {
			continue
		}
		if out[o.name] = nil; o.result != nil {
			out[o.name] = o.result.Tried
		}
	}
	return out
}

// checkPrimaries refuses a push whose changed "primary" scripts would take a VIP from the primary, and names those
// that it could not verify.
func (p *push) checkPrimaries(ctx context.Context) error {
	changed := p.changedPrimaries()
	if len(changed) == 0 {
		return nil
	}
	var now []directors.Health
	for _, r := range p.Fleet.Reports(ctx) {
		if r.Status != nil {
			now = append(now, healthOf(r, nil))
		}
	}
	for _, script := range changed {
		wrong, doubt := directors.TriedPrimary(script, now, p.results(script))
		if wrong != "" {
			return api.Errorf(api.CodeInvalid, "in the requested configuration, vrrp_script %s", api.OneLine(wrong, 400)).
				WithHint("nothing was changed; use a configuration with a correct check. If this result is the " +
					"right one, repeat the command with --watch 0")
		}
		if p.spares(script) {
			doubt = "a dry run starts no script, so only the real push will test it"
		}
		if doubt != "" {
			p.emit(api.PushEvent{Step: "trial", Detail: "the change to vrrp_script " + script + " is not verified: " + doubt})
		}
	}
	return nil
}
