package nft

import (
	"github.com/google/nftables"
)

// DNATTable returns the name of a table that may redirect incoming packets, or "". That is one with a rule in a NAT
// chain of the prerouting hook. It includes the rules of iptables-nft.
func DNATTable() (string, error) {
	c, err := nftables.New(nftables.AsLasting())
	if err != nil {
		return "", err
	}
	defer func() { _ = c.CloseLasting() }()
	chains, err := c.ListChains()
	if err != nil {
		return "", err
	}
	for _, ch := range chains {
		if ch.Type != nftables.ChainTypeNAT || ch.Hooknum == nil || *ch.Hooknum != *nftables.ChainHookPrerouting {
			continue
		}
		// The library cannot decode every expression.
		if rules, err := c.GetRules(ch.Table, ch); err != nil || len(rules) > 0 {
			return ch.Table.Name, nil
		}
	}
	return "", nil
}
