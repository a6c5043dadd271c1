package overrides

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"quorate/agent/identity"
	"quorate/agent/internal/auth"
	"quorate/agent/rules"
	"quorate/api"
	"quorate/cluster"
	"quorate/config"
	"quorate/config/diff"
	"quorate/node"
	"quorate/node/host/generations"
)

// maxChanges limits the differences that the status lists for a local configuration.
const maxChanges = 5

// PushLocal makes this director run a configuration in place of the active generation. The caller has
// validated it. A configuration that equals the active generation ends the override.
func (s *Service) PushLocal(ctx context.Context, q api.LocalPushRequest) (*api.LocalConfig, error) {
	s.configuring.Lock()
	defer s.configuring.Unlock()
	active, err := s.Self.Gens.Active()
	old, _ := s.Self.Gens.LocalConfig() // a damaged one is replaced
	if active.Number == 0 && old == nil {
		return nil, api.Errorf(api.CodeConflict, "--local needs an existing cluster configuration: %v", err).
			WithHint("push the first configuration without --local")
	}
	next := &generations.LocalConfig{Base: active.Pointer(), Path: q.Path,
		Content: cluster.Generation{Author: q.Author, Time: s.Self.Now().UTC(), Main: q.Main, Files: q.Files,
			Message: api.OneLine(q.Message, rules.MaxMessage), Members: active.Members}}
	if old != nil {
		next.Base = old.Base
	}
	if api.SameContent(active, next.Content) {
		next = nil
	} else if err := checkRisks(s.parse(active), s.parse(next.Content)); err != nil && !q.Force {
		return nil, err
	}
	if q.DryRun {
		return s.summarize(active, next), nil
	}
	err = s.switchConfig(ctx, old, next)
	return s.Local().Config, err
}

func (s *Service) parse(g cluster.Generation) *config.Config {
	cfg, _ := config.Parse(g.Main, config.Files(g.Files), config.Options{ConfigID: s.Self.Name()})
	return cmp.Or(cfg, &config.Config{})
}

// checkRisks refuses the two changes that are most likely to cause an outage.
func checkRisks(active, next *config.Config) error {
	shared := *next // without new instances, which no other director runs
	floating := node.Floating(active)
	shared.Instances = slices.DeleteFunc(slices.Clone(next.Instances), func(i *config.Instance) bool {
		return !slices.ContainsFunc(i.Addresses(),
			func(a config.Address) bool { return slices.Contains(floating, a.Prefix.Addr()) })
	})
	if _, apart, _ := node.CompareVRRP(active, &shared); apart {
		return api.Errorf(api.CodeConflict, "nothing was changed: the file changes a VRRP setting that "+
			"must match on all directors (VRID, interface, version, interval, authentication or unicast "+
			"peers). A local change could cause split brain").
			WithHint("make that change when the cluster has quorum, or add --force")
	}
	count := func(c *config.Config) (n int) {
		for _, v := range c.VirtualServers {
			n += len(v.RealServers)
		}
		return n
	}
	if was, is := count(active), count(next); 2*is < was {
		return api.Errorf(api.CodeConflict, "nothing was changed: the file would reduce the number of "+
			"real servers from %[2]d to %[1]d", is, was).
			WithHint("check that the file is complete; if it is, add --force")
	}
	return nil
}

// switchConfig saves next, which may be nil, and waits for the workers. If one rejects it, all return to
// old. s.configuring must be held.
func (s *Service) switchConfig(ctx context.Context, old, next *generations.LocalConfig) error {
	if err := s.Self.Gens.SaveLocalConfig(next); err != nil {
		return s.cannotSave(err)
	}
	defer s.Reconfigured()
	defer s.refreshConfig()
	ctx = context.WithoutCancel(ctx)
	err := s.Workers.Reload(ctx)
	if err == nil {
		return nil
	}
	if undo := s.Self.Gens.SaveLocalConfig(old); undo != nil {
		return api.Errorf(api.CodeRollout, "%v; the previous configuration could not be restored: %v", err, undo).
			WithHint("%s", identity.Remedy(undo, s.Self.Dir))
	}
	s.Workers.Apply()
	return api.Errorf(api.CodeRollout, "%v; the previous configuration was restored", err).
		WithHint("for details: journalctl -u clusterd")
}

func (s *Service) discardConfig(ctx context.Context) error {
	s.configuring.Lock()
	defer s.configuring.Unlock()
	if s.Generation().Saved == 0 {
		return api.Errorf(api.CodeConflict, "cannot discard the local configuration, because the cluster "+
			"has no configuration to replace it").
			WithHint("clusterctl local adopt")
	}
	old, _ := s.Self.Gens.LocalConfig() // a damaged one is discarded too
	return s.switchConfig(ctx, old, nil)
}

// progress is what a local configuration was last compared with.
type progress struct {
	saved        int64
	final, known bool
}

// SettleConfig compares the local configuration with the active generation, if that has changed.
func (s *Service) SettleConfig() {
	s.configuring.Lock()
	defer s.configuring.Unlock()
	if s.progress() != s.compared {
		s.refreshConfig()
	}
}

func (s *Service) progress() progress {
	g := s.Generation()
	return progress{saved: g.Saved, final: g.Trial == nil && g.Committed == g.Saved, known: true}
}

// refreshConfig updates the summary of the local configuration. It deletes that configuration once the
// cluster has a final generation with the same content; a provisional one could still be rolled back.
func (s *Service) refreshConfig() {
	s.compared = s.progress()
	var summary *api.LocalConfig
	if local, err := s.Self.Gens.LocalConfig(); err != nil {
		summary = &api.LocalConfig{Author: auth.Unknown, Changes: []string{err.Error()}}
	} else if local != nil {
		active, _ := s.Self.Gens.Active()
		adopted := s.compared.final && active.Number == s.compared.saved && api.SameContent(active, local.Content)
		if !adopted || s.Self.Gens.SaveLocalConfig(nil) != nil {
			summary = s.summarize(active, local)
		} else if !local.Content.MadeFor(s.Self.ID().Self()) {
			s.Workers.Apply()
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.config = summary
}

func (s *Service) summarize(active cluster.Generation, local *generations.LocalConfig) *api.LocalConfig {
	if local == nil {
		return nil
	}
	g := local.Content
	changes := diff.Of(s.parse(active), s.parse(g))
	c := &api.LocalConfig{Base: local.Base.Number, Author: g.Author, Time: g.Time, Message: g.Message,
		Changes: []string{}, More: max(0, len(changes)-maxChanges)}
	for _, change := range changes[:len(changes)-c.More] {
		// The status reserves the arrow for remedies.
		text := strings.ReplaceAll(strings.Join(strings.Fields(change.String()), " "), " -> ", " to ")
		c.Changes = append(c.Changes, api.OneLine(text, 200))
	}
	return c
}
