package firewall

import (
	"slices"
	"strings"
)

// iptables-nft and nft share the kernel's tables, and neither prints all of them correctly. nft lists every
// chain and rule, but not the options of an xtables extension. iptables-save prints those options, but omits
// native base chains, and prints native rules without their sets and maps. So nft's view counts, and
// iptables-save fills in the rules that have an extension.

// listing is one rule as nft lists it.
type listing struct {
	rules    []rule // several for a verdict map
	extended bool   // it has an xtables extension
	native   bool   // iptables cannot have written it
}

// iptablesStatements are the statements that iptables-nft writes without an extension.
var iptablesStatements = []string{"match", "counter", "accept", "drop", "return", "jump", "goto", "limit",
	"log", "mangle"}

func newListing(exprs []any, rules []rule) listing {
	counted, foreign := false, false
	for _, e := range exprs {
		o, isObject := e.(object)
		if _, xt := o["xt"]; xt || !isObject { // some releases of nft print an extension as text
			return listing{rules: rules, extended: true}
		}
		for kind, v := range o {
			counted = counted || kind == "counter"
			foreign = foreign || !slices.Contains(iptablesStatements, kind) || looksUpSet(v)
		}
	}
	return listing{rules: rules, native: foreign || !counted} // iptables gives every rule a counter
}

func looksUpSet(statement any) bool {
	match, _ := statement.(object)
	right, _ := match["right"].(object)
	return right["set"] != nil || strings.HasPrefix(word(match["right"]), "@")
}

func (c *chain) hasNativeRule() bool {
	return slices.ContainsFunc(c.listed, func(l listing) bool { return l.native })
}

// addShared adds the chains that iptables-nft has printed to those of nft.
func (s *Ruleset) addShared(saved []*chain) {
	type key struct{ family, table, name string }
	listed := map[key]*chain{}
	for _, c := range s.chains {
		if c.backend == nftBackend {
			listed[key{c.family, c.table, c.name}] = c
		}
	}
	for _, c := range saved {
		c.backend = nftBackend
		switch same := listed[key{c.family, c.table, c.name}]; {
		case same == nil:
			s.chains = append(s.chains, c)
		case !same.hasPlaceholder(c):
			same.complete(c)
		}
	}
}

// hasPlaceholder reports whether iptables-save has printed an empty built-in chain in place of c, as it does
// if c has another hook or priority than iptables would give it.
func (c *chain) hasPlaceholder(saved *chain) bool {
	emptied := len(saved.rules) == 0 && len(c.listed) > 0
	return emptied || saved.hook != c.hook || saved.policy != c.policy
}

// complete takes the rules that have an extension from iptables' view of the chain. A chain without native
// rules is reported in iptables' terms.
func (c *chain) complete(saved *chain) {
	native := c.hasNativeRule()
	if !native {
		c.program = saved.program
	}
	if len(saved.rules) != len(c.listed) { // the chain has changed between the two dumps
		if !native {
			c.rules = nil
			c.add(saved.rules...)
		}
		return
	}
	c.rules = nil
	for i, l := range c.listed {
		for _, r := range l.rules {
			text := saved.rules[i].text
			if native {
				text = r.text
			}
			if l.extended {
				r = saved.rules[i]
			}
			r.text = text
			c.add(r)
		}
	}
}

// setExtension reads an xt statement, which has a name at most.
func (r *rule) setExtension(statement any) {
	xt, _ := statement.(object)
	name := word(xt["name"])
	switch {
	case word(xt["type"]) == "target":
		r.setTarget("-j", name, nil)
		r.dnat.unknown = true
	case name != "comment":
		r.tests = append(r.tests, unknown)
	}
}
