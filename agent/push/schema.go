package push

import (
	"context"
	"fmt"

	"quorate/agent/internal/keywords"
	"quorate/agent/rules"
	"quorate/cluster"
)

// neededSchema returns the store schema version that the push needs, and the feature that needs it.
func (p *push) neededSchema() (version int, feature string) {
	version, feature = rules.Needed(&p.gen), fmt.Sprintf("a configuration larger than %d MiB", cluster.MaxFileBytes>>20)
	localAS := map[int]bool{}
	for _, cfg := range p.configs {
		if need, name := keywords.Schema(cfg); need > version {
			version, feature = need, name
		}
		if b := cfg.Cluster.BGP; b != nil && b.LocalAS.Set && len(b.ActiveActive) > 0 {
			localAS[b.LocalAS.V] = true
		}
	}
	if len(localAS) > 1 && version < rules.NewFeatures {
		return rules.NewFeatures, "active_active with different values of local_as"
	}
	return version, feature
}

// raiseSchema moves the store to the schema version that the push needs, if every member supports it.
// An older member could neither store a large generation nor run one with a new keyword.
func (p *push) raiseSchema(ctx context.Context) error {
	need, feature := p.neededSchema()
	return p.RaiseSchema(ctx, p.st, need, feature, p.req.DryRun)
}
