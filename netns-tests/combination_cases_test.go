package netnstests

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"quorate/internal/harness/testenv"
)

// A trait is one value of one property of a site. The empty trait is the absence of an optional feature.
type trait string

const (
	standalonePair trait = "standalone"
	memberPair     trait = "pair"
	witnessedPair  trait = "witness"
	memberTrio     trait = "trio"

	onRaft trait = "raft"
	onEtcd trait = "etcd"

	plainVIP     trait = "plain"
	lvsVIP       trait = "lvs"
	bgpVIP       trait = "bgp"
	activeActive trait = "ecmp"
	anycastVIP   trait = "anycast" // active-active without IPVS

	ipv4Only  trait = "ipv4"
	ipv6Only  trait = "ipv6"
	dualStack trait = "dual"

	withLeases    trait = "leases"
	withNopreempt trait = "nopreempt"
	withUnicast   trait = "unicast"
	withVMAC      trait = "vmac"
	withGroup     trait = "group"
	withNotify    trait = "notify"
	withRelease   trait = "release" // release_clients on
	vipAsSource   trait = "source"  // the kernel prefers a VIP as the source towards the other members and etcd

	builtInCheck trait = "builtin" // instead of a script
	onPrimary    trait = "primary" // built-in checks, one of which passes on one director only
)

// properties are the dimensions of the combination test.
var properties = [...][]trait{
	{standalonePair, memberPair, witnessedPair, memberTrio},
	{plainVIP, lvsVIP, bgpVIP, activeActive, anycastVIP},
	{ipv4Only, ipv6Only, dualStack},
	{"", onRaft, onEtcd},
	{"", withLeases}, {"", withNopreempt}, {"", withUnicast}, {"", withVMAC}, {"", withGroup}, {"", withNotify},
	{"", builtInCheck, onPrimary}, {"", vipAsSource}, {"", withRelease},
}

// A combination has one trait of each property.
type combination [len(properties)]trait

func (c combination) has(any ...trait) bool {
	return slices.ContainsFunc(any, func(t trait) bool { return slices.Contains(c[:], t) })
}

func (c combination) String() string {
	var words []string
	for _, t := range c {
		if t != "" {
			words = append(words, string(t))
		}
	}
	return strings.Join(words, "-")
}

// parseCombination is the inverse of String.
func parseCombination(name string) (c combination) {
	for word := range strings.SplitSeq(name, "-") {
		for i, values := range properties {
			if slices.Contains(values, trait(word)) {
				c[i] = trait(word)
			}
		}
	}
	return c
}

// valid reports whether the manual allows the combination.
func (c combination) valid() bool {
	if c.has(standalonePair) {
		return !c.has(onRaft, onEtcd, withLeases, withRelease, vipAsSource, bgpVIP, activeActive, anycastVIP)
	}
	if c.has(vipAsSource) && c.has(bgpVIP) { // a routed VIP is not in the members' subnet
		return false
	}
	return c.has(onRaft, onEtcd) && !(c.has(memberPair) && c.has(onRaft) && c.has(withLeases))
}

// needsIPVS reports whether the site runs in a guest.
func (c combination) needsIPVS() bool { return c.has(lvsVIP, activeActive) }

// traitPair is two traits that occur together, each with the index of its property.
type traitPair struct {
	i, j int
	a, b trait
}

func (c combination) pairs() (all []traitPair) {
	for j := range c {
		for i := range j {
			all = append(all, traitPair{i, j, c[i], c[j]})
		}
	}
	return all
}

func validCombinations() []combination {
	all := []combination{{}}
	for i, values := range properties {
		var next []combination
		for _, c := range all {
			for _, c[i] = range values {
				next = append(next, c)
			}
		}
		all = next
	}
	return slices.DeleteFunc(all, func(c combination) bool { return !c.valid() })
}

// coveringCombinations returns sites in which every valid pair of traits occurs. It is a greedy cover:
// each site adds as many new pairs as any can, and the seed breaks the ties.
func coveringCombinations(seed uint64) (sites []combination) {
	all := validCombinations()
	rand.New(rand.NewPCG(seed, 0)).Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	missing := map[combination][]traitPair{} // the pairs that a site would add
	for _, c := range all {
		missing[c] = c.pairs()
	}
	for {
		best := slices.MaxFunc(all, func(a, b combination) int { return len(missing[a]) - len(missing[b]) })
		if len(missing[best]) == 0 {
			return withAllActions(sites, all)
		}
		for c, pairs := range missing {
			missing[c] = slices.DeleteFunc(pairs, func(p traitPair) bool { return best[p.i] == p.a && best[p.j] == p.b })
		}
		sites = append(sites, best)
	}
}

// withAllActions adds sites until each action meets every trait that allows it.
func withAllActions(sites, all []combination) []combination {
	for _, a := range siteActions {
		for _, c := range all {
			for i, value := range c {
				if a.suits(c) && !slices.ContainsFunc(sites, func(s combination) bool { return s[i] == value && a.suits(s) }) {
					sites = append(sites, c)
				}
			}
		}
	}
	return sites
}

// The generated sites contain every valid pair of traits, and every action with every trait that allows it.
func TestCombinationsCoverAllPairs(t *testing.T) {
	testenv.Heavy(t)
	type meeting struct {
		pair   traitPair
		action string
	}
	meetings := func(sites []combination) map[meeting]bool {
		all := map[meeting]bool{}
		for _, c := range sites {
			for _, p := range c.pairs() {
				all[meeting{pair: p}] = true
			}
			for _, a := range siteActions {
				if !a.suits(c) {
					continue
				}
				for i, value := range c {
					all[meeting{traitPair{i: i, a: value}, a.name}] = true
				}
			}
		}
		return all
	}
	want := meetings(validCombinations())
	for seed := range uint64(3) {
		sites := coveringCombinations(seed)
		got := meetings(sites)
		for m := range want {
			if !got[m] {
				t.Errorf("seed %d: no site has %+v", seed, m)
			}
		}
		for _, c := range sites {
			if !c.valid() || parseCombination(c.String()) != c {
				t.Errorf("seed %d: the site %v is invalid, or its name is ambiguous", seed, c)
			}
		}
	}
}
