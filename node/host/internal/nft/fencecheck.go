package nft

import (
	"fmt"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
)

// part is a chain or a set of a fence table.
type part struct {
	family nftables.TableFamily
	name   string
}

func (p part) table() *nftables.Table {
	return &nftables.Table{Name: OwnName(FenceTable), Family: p.family}
}

// layout is what a transaction has installed.
type layout struct {
	rules    map[part]int // of each chain
	elements map[part]int // of each set that only transactions change
	hooksIP  bool         // see FenceSpec
	// intactAt is the ruleset's generation at which all of it was last found, or 0.
	intactAt uint32
}

// Verify returns ErrNoFence if another program has removed, emptied or replaced a part of what Apply
// installed. Control packets cannot tell: they do not pass every chain, and a firewall that drops them
// looks like an acknowledgement. While the ruleset is unchanged, Verify costs one netlink request. It
// must not run concurrently with itself, and its result is void if it overlaps with Apply.
func (f *Fence) Verify() error {
	l := f.installed.Load()
	if l == nil {
		return ErrNoFence
	}
	now := f.ruleset.generation()
	if now != 0 && now == l.intactAt {
		return nil
	}
	err := l.verify()
	if err == nil {
		l.intactAt = now
	}
	return err
}

func (l *layout) verify() error {
	c, err := nftables.New(nftables.AsLasting())
	if err != nil {
		return err
	}
	defer func() { _ = c.CloseLasting() }()
	for p, want := range l.rules {
		rules, err := c.GetRules(p.table(), &nftables.Chain{Name: p.name}) // a missing chain has none
		if err != nil {
			return fmt.Errorf("read the chain %s: %w", p.name, err)
		}
		if len(rules) != want || slices.ContainsFunc(rules, restored) {
			return ErrNoFence
		}
	}
	for p, want := range l.elements {
		found, err := c.GetSetElements(&nftables.Set{Table: p.table(), Name: p.name})
		if err != nil {
			return fmt.Errorf("read the set %s: %w", p.name, err)
		}
		if len(found) < want { // a set that is being resized may list elements twice
			return ErrNoFence
		}
	}
	return nil
}

// restored reports whether a rule was loaded from a saved ruleset; see fenceBuilder.notRestored.
func restored(r *nftables.Rule) bool { return hasGuard(r, false) }

func hasGuard(r *nftables.Rule, inverted bool) bool {
	return slices.ContainsFunc(r.Exprs, func(e expr.Any) bool {
		d, ok := e.(*expr.Dynset)
		return ok && d.SetName == guardSet && d.Invert == inverted
	})
}

// consumesControl reports whether a chain has a rule that could consume a control packet.
func consumesControl(rules []*nftables.Rule) bool {
	return slices.ContainsFunc(rules, func(r *nftables.Rule) bool { return hasGuard(r, true) })
}

// rulesOf returns the rules of a chain. A missing one has none.
func rulesOf(p part) (rules []*nftables.Rule, known bool) {
	c, err := nftables.New()
	if err == nil {
		rules, err = c.GetRules(p.table(), &nftables.Chain{Name: p.name})
	}
	return rules, err == nil
}
