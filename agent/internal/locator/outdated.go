package locator

import (
	"net/netip"
	"slices"
	"sync"

	"quorate/agent/internal/local"
	"quorate/api"
	"quorate/cluster"
	"quorate/config"
)

// outdatedCache has the last result of outdatedIn, which parses the configuration once for each member.
type outdatedCache struct {
	mu      sync.Mutex
	hash    string
	members []cluster.Member
	changes []api.AddressChange
	result  []api.AddressChange
}

// outdatedAddresses returns the replacements that the unicast settings of the running configuration need.
func (s *Service) outdatedAddresses() []api.AddressChange {
	members := s.Self.Members()
	changes := s.changes(members)
	if len(changes) == 0 {
		return nil
	}
	g, _ := s.Self.Gens.Running() // a fallback generation comes with an error
	c := &s.outdated
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.hash == g.Hash && slices.Equal(c.changes, changes) && slices.Equal(c.members, members) {
		return c.result
	}
	configs := map[string]*config.Config{}
	for _, m := range members {
		cfg, _, _ := config.LintTree(g.Main, config.Files(g.Files), config.Options{ConfigID: m.Name})
		if cfg != nil && !m.Witness {
			configs[m.Name] = cfg
		}
	}
	c.hash, c.members, c.changes, c.result = g.Hash, members, changes, outdatedIn(configs, changes)
	return c.result
}

// changes returns the moves of directors whose hosts have lost the old address.
func (s *Service) changes(members []cluster.Member) (list []api.AddressChange) {
	moves := s.book.all()
	for _, m := range members {
		c := api.AddressChange{Member: m.Name, Old: api.HostOf(cluster.Member{Address: moves[m.ID].From}),
			New: api.HostOf(cluster.Member{Address: moves[m.ID].To})}
		if !c.Old.IsValid() || !c.New.IsValid() || c.Old == c.New || m.Witness {
			continue
		}
		// Sources without the new address date from before the move.
		sources := s.Peers.Sources(m.Name)
		hasBoth := slices.Contains(sources, c.Old) && slices.Contains(sources, c.New)
		if m.ID == s.Self.ID().ID {
			hasBoth = local.HasAddress(c.Old)
		}
		if !hasBoth {
			list = append(list, c)
		}
	}
	return list
}

// outdatedIn returns the changes that the directors' configurations lack. If one director has taken the address of
// another, both changes are returned, because either alone would give two directors the same address.
func outdatedIn(configs map[string]*config.Config, changes []api.AddressChange) (list []api.AddressChange) {
	needed, taken := map[string]bool{}, map[netip.Addr]bool{}
	for range changes { // each pass follows a chain by at least one link
		for _, c := range changes {
			if taken[c.Old] || lacks(configs, c) {
				needed[c.Member], taken[c.New] = true, true
			}
		}
	}
	for _, c := range changes {
		if needed[c.Member] {
			list = append(list, c)
		}
	}
	return list
}

// lacks reports whether the moved director still sends from its old address, or another one sends only to that.
func lacks(configs map[string]*config.Config, c api.AddressChange) bool {
	for name, cfg := range configs {
		for _, in := range cfg.Instances {
			sendsTo := func(a netip.Addr) bool {
				return slices.ContainsFunc(in.UnicastPeers, func(p config.Peer) bool { return p.Addr == a })
			}
			if name == c.Member && (in.UnicastSrcIP.V == c.Old || in.McastSrcIP.V == c.Old) {
				return true
			}
			if name != c.Member && sendsTo(c.Old) && !sendsTo(c.New) {
				return true
			}
		}
	}
	return false
}
