package push

import (
	"context"
	"fmt"
	"strings"

	"quorate/agent/rules"
	"quorate/api"
	"quorate/cluster"
)

// neededSchema returns the store schema version that the push needs, and the feature that needs it.
func (p *push) neededSchema() (version int, feature string) {
	version, feature = rules.Needed(&p.gen), fmt.Sprintf("a configuration larger than %d MiB", cluster.MaxFileBytes>>20)
	for _, cfg := range p.configs {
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
	kv, _ := cluster.LocalKey(p.st, rules.KeyVersion)
	if rules.VersionOf(kv) >= need {
		return nil
	}
	supports := map[string]bool{}
	for _, r := range p.Fleet.Reports(ctx) {
		supports[r.Member.Name] = r.Status != nil && rules.VersionOfMember(r.Status) >= need
	}
	var others []string
	for _, m := range p.st.Status().Members {
		if !supports[m.Name] {
			others = append(others, m.Name)
		}
	}
	if len(others) > 0 {
		return api.Errorf(api.CodeConflict, "every member must support %s, "+
			"but these members are down or too old: %s", feature, strings.Join(others, ", ")).
			WithHint("nothing was changed; start or upgrade these members and retry")
	}
	if p.req.DryRun {
		return nil
	}
	// If the comparison fails, another member has changed the version. The rules judge the commit.
	if _, err := p.st.Txn(ctx, cluster.CompareAndSwap(rules.KeyVersion, kv.ModRev, need)); err != nil {
		return nothingChanged(err)
	}
	return nil
}
