package config

import (
	"strings"
	"testing"

	"quorate/config/internal/lex"
	"quorate/config/internal/schema"
)

// A keyword without a rule ends up in Config.Settings, which nothing acts on. It must therefore not be listed as
// supported. TestSupportedKeywordsAreUsed in internal/harness/arch covers the keywords that have a field of their own.
func TestSupportedKeywordsHaveRules(t *testing.T) {
	var walk func(p *schema.Block)
	walk = func(p *schema.Block) {
		for _, name := range p.Order {
			k := p.Keywords[name]
			if !k.IsStatement() || k.Feature != nil && !k.Feature.Done {
				continue // a warning covers the keyword and what it contains
			}
			if k.Rule == schema.NoRule {
				t.Errorf("%s %s is listed as supported, but has no rule", k.Block, name)
			}
			if k.Body != nil {
				walk(k.Body)
			}
		}
	}
	walk(theSchema().Root)
}

// These keywords take effect only through the defaults of an instance.
func TestInstanceDefaults(t *testing.T) {
	const instances = "vrrp_instance A {\ninterface eth0\nvirtual_router_id 1\n}\n" +
		"vrrp_instance B {\ninterface eth0\nvirtual_router_id 2\ngarp_master_repeat 3\nowner_ignore_adverts off\n}\n"
	cfg, _ := Parse("k", Files{"k": instances + "global_defs {\nvrrp_min_garp\nvrrp_owner_ignore_adverts\n}\n" +
		"vrrp_sync_group G {\ngroup {\nA\n}\nnotify_priority_changes\n}\n"}, Options{})
	a, b := cfg.Instances[0], cfg.Instances[1]
	if a.GARPMasterRepeat.V != 1 || a.GARPMasterDelay.V != 0 || b.GARPMasterRepeat.V != 3 {
		t.Errorf("vrrp_min_garp: A repeats %d times after %v, B %d times", a.GARPMasterRepeat.V, a.GARPMasterDelay.V,
			b.GARPMasterRepeat.V)
	}
	if !a.OwnerIgnoreAdverts.V || b.OwnerIgnoreAdverts.V {
		t.Errorf("owner_ignore_adverts is %v for A and %v for B", a.OwnerIgnoreAdverts.V, b.OwnerIgnoreAdverts.V)
	}
	if !a.NotifyPriority.V || b.NotifyPriority.V {
		t.Errorf("notify_priority_changes is %v for A and %v for B", a.NotifyPriority.V, b.NotifyPriority.V)
	}
}

// decoder.generic handles only simple values. A keyword with any other syntax needs a rule.
func TestKeywordsWithoutRuleAreSimple(t *testing.T) {
	for _, b := range theSchema().Blocks {
		for _, k := range b.Keywords {
			name, _, _ := strings.Cut(schema.ParseSpec(k.Value).Name, "/")
			if k.IsStatement() && k.Rule == schema.NoRule &&
				!lex.HasField("flag bool int ints secs one word words text ifname path bufs linkbeat", name) {
				t.Errorf("%s %s has the value %q, and no rule", b.Path, k.Name, k.Value)
			}
		}
	}
}
