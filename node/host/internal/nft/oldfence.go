package nft

import (
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
)

// LiftOldFence stops the fence of release c5548a8c from silencing anything, and reports whether there
// was one. That fence silences a VIP as soon as 0.12 s after the vrrp worker has ended, which is
// sooner than an upgrade can start the next worker on a busy host.
//
// Only the rules that drop traffic are deleted. The running worker would restore tables that are
// missing, which RemoveFence can use to undo this.
func LiftOldFence() (lifted bool, err error) {
	c, err := fenceTransaction()
	if err != nil {
		return false, err
	}
	chains, err := c.ListChains()
	if err != nil {
		return false, err
	}
	chains = slices.DeleteFunc(chains, func(ch *nftables.Chain) bool { return ch.Table.Name != OwnName(FenceTable) })
	if !slices.ContainsFunc(chains, func(ch *nftables.Chain) bool { return ch.Name == "beat" }) {
		return false, nil // later releases call this chain "control"
	}
	notAlive := func(e expr.Any) bool {
		lookup, ok := e.(*expr.Lookup)
		return ok && lookup.Invert && strings.HasPrefix(lookup.SetName, "alive")
	}
	for _, ch := range chains {
		if ch.Hooknum == nil {
			continue
		}
		rules, err := c.GetRules(ch.Table, ch)
		if err != nil {
			return false, err
		}
		for _, r := range rules {
			if !slices.ContainsFunc(r.Exprs, notAlive) {
				continue
			}
			r.Table, r.Chain = ch.Table, ch
			if err := c.DelRule(r); err != nil {
				return false, err
			}
		}
	}
	err = c.Flush()
	return err == nil, err
}
