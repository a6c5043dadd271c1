package configs

import (
	"context"
	"errors"
	"slices"
	"time"

	"quorate/agent/fleet"
	"quorate/agent/push"
	"quorate/api"
	"quorate/cluster"
	"quorate/config"
	"quorate/node/doctor"
)

// compareTimeout limits the wait for a director that does not answer, which doctor reports anyway.
const compareTimeout = 3 * time.Second

// DifferingScripts returns doctor's findings for this director's scripts in the active generation. It asks
// the others as a push does. That request needs the admin role, so a viewer never sees a digest.
func (s *Service) DifferingScripts(ctx context.Context) (out []doctor.Finding) {
	g, _ := s.Self.Gens.Active() // a fallback generation comes with an error
	if g.Number == 0 {
		return nil
	}
	self := s.Self.Name()
	cfg, _ := s.Pushes.Renderer.Parse(g.Main, g.Files, self)
	if cfg == nil {
		return nil
	}
	results := map[string]*api.CheckResult{self: {Scripts: s.Workers.Digests(cfg)}}
	if len(results[self].Scripts) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	other := func(name string) bool {
		return name != self && !slices.ContainsFunc(s.Peers.Fleet.All(),
			func(m cluster.Member) bool { return m.Name == name && m.Witness })
	}
	for _, a := range fleet.Ask(ctx, s.Peers.Fleet, other,
		func(context.Context) (*api.CheckResult, error) { return nil, errors.ErrUnsupported },
		func(ctx context.Context, c *api.Client) (*api.CheckResult, error) {
			return c.Check(ctx, api.CheckRequest{Main: g.Main, Files: g.Files})
		}) {
		if a.Err == nil {
			results[a.Node] = a.Got
		}
	}
	for _, d := range push.CompareScripts(results, g.Main, g.Files) {
		if slices.Contains(d.Nodes, self) {
			out = append(out, finding(d))
		}
	}
	return out
}

func finding(d config.Diagnostic) doctor.Finding {
	return doctor.Finding{Check: doctor.Lacking, Harm: doctor.Warning, Found: d.Message, Note: d.Hint,
		Why: "this affects the configuration at " + d.Pos.String()}
}
