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
// rolled back, or that is itself a rollback, has none.
func (p *push) changedPrimaries() (names []string) {
	if p.m.Trial == nil || p.edit || p.req.Again != 0 || !slices.ContainsFunc(slices.Collect(maps.Values(p.configs)),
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

// checkPrimaries refuses a push that the results of those scripts would roll back.
func (p *push) checkPrimaries(ctx context.Context) error {
	tried := map[string][]node.TrackerStatus{}
	for _, o := range p.opinions {
		if o.result != nil && len(o.result.Tried) > 0 {
			tried[o.name] = o.result.Tried
		}
	}
	if len(tried) == 0 {
		return nil
	}
	var now []directors.Health
	for _, r := range p.Fleet.Reports(ctx) {
		if r.Status != nil {
			now = append(now, healthOf(r, nil))
		}
	}
	if worse := directors.TriedPrimaries(now, tried); len(worse) > 0 {
		return api.Errorf(api.CodeInvalid, "with this file, vrrp_script %s", api.OneLine(worse[0].Text, 300)).
			WithHint("nothing was changed; fix the check and push again. If the result is expected, add --watch 0")
	}
	return nil
}
