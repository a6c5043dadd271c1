package push

import (
	"context"
	"fmt"

	"quorate/agent/rules"
	"quorate/cluster"
)

// neededSchema returns the store schema version that the push needs, and the feature that needs it.
func (p *push) neededSchema() (version int, feature string) {
	version, feature = rules.Needed(&p.gen), fmt.Sprintf("a configuration larger than %d MiB", cluster.MaxFileBytes>>20)
	for _, cfg := range p.configs {
		if cfg.Global.LVSExpireNoDest.Set {
			return rules.ExpireNoDest, "lvs_expire_nodest_conn"
		}
	}
	for _, cfg := range p.configs {
		if len(cfg.Cluster.Heal) > 0 {
			return rules.Heal, `the keyword "heal"`
		}
	}
	for _, cfg := range p.configs {
		if cfg.KeepsIfSilent() {
			return rules.KeepIfSilent, "keep_if_silent"
		}
	}
	localAS := map[int]bool{}
	for _, cfg := range p.configs {
		if b := cfg.Cluster.BGP; b != nil && b.LocalAS.Set && len(b.ActiveActive) > 0 {
			if localAS[b.LocalAS.V] = true; len(localAS) > 1 {
				return rules.NewFeatures, "active_active with different values of local_as"
			}
		}
		if name := cfg.NewFeature(); name != "" {
			return rules.NewFeatures, name
		}
		if cfg.Cluster.BGP != nil && version < rules.BGP {
			version, feature = rules.BGP, "the bgp block"
		}
	}
	return version, feature
}

// raiseSchema moves the store to the schema version that the push needs, if every member supports it.
// An older member could neither store a large generation nor run one with a new keyword.
func (p *push) raiseSchema(ctx context.Context) error {
	need, feature := p.neededSchema()
	return p.RaiseSchema(ctx, p.st, need, feature, p.req.DryRun)
}
