package config

import "testing"

// A keyword without a rule ends up in Config.Settings, which nothing acts on. It must therefore not be listed as
// supported. TestSupportedKeywordsAreUsed in internal/arch covers the keywords that have a field of their own.
func TestSupportedKeywordsHaveRules(t *testing.T) {
	var walk func(p *place)
	walk = func(p *place) {
		for _, name := range p.order {
			k := p.keywords[name]
			if !k.statement() || k.feature != nil && !k.feature.done {
				continue // a warning covers the keyword and what it contains
			}
			if k.rule == nil {
				t.Errorf("%s %s is listed as supported, but has no rule", k.block, name)
			}
			if k.sub != nil {
				walk(k.sub)
			}
		}
	}
	walk(theSchema().root)
}
