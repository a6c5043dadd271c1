package push

import (
	"context"
	"strings"

	"quorate/agent/rules"
	"quorate/api"
	"quorate/cluster"
)

// RaiseSchema moves the store to the schema version that a feature needs, if every member supports it.
// A dry run only checks that.
func (d *Director) RaiseSchema(ctx context.Context, st cluster.Store, need int, feature string, dryRun bool) error {
	kv, _ := cluster.LocalKey(st, rules.KeyVersion)
	if rules.VersionOf(kv) >= need {
		return nil
	}
	supports := map[string]bool{}
	for _, r := range d.Fleet.Reports(ctx) {
		supports[r.Member.Name] = r.Status != nil && rules.VersionOfMember(r.Status) >= need
	}
	var others []string
	for _, m := range st.Status().Members {
		if !supports[m.Name] {
			others = append(others, m.Name)
		}
	}
	if len(others) > 0 {
		return api.Errorf(api.CodeConflict, "every member must support %s, "+
			"but these members are down or too old: %s", feature, strings.Join(others, ", ")).
			WithHint("nothing was changed; start or upgrade these members and retry")
	}
	if dryRun {
		return nil
	}
	// If the comparison fails, another member has changed the version. The rules judge the commit.
	if _, err := st.Txn(ctx, cluster.CompareAndSwap(rules.KeyVersion, kv.ModRev, need)); err != nil {
		return nothingChanged(err)
	}
	return nil
}
