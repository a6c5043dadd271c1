package push

import (
	"context"
	"strings"

	"quorate/agent/rules"
	"quorate/api"
	"quorate/cluster"
)

// allowSize moves the store to the schema version that a large generation needs, if every member
// supports it. An older member could not read such a generation, and its store would diverge.
func (p *push) allowSize(ctx context.Context) error {
	need := rules.Needed(&p.gen)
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
		return api.Errorf(api.CodeConflict, "every member must support a configuration larger than %d MiB, "+
			"but these members are down or too old: %s", cluster.MaxFileBytes>>20, strings.Join(others, ", ")).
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
