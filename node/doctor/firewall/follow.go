package firewall

import (
	"cmp"
	"net/netip"
	"slices"
)

// Fate is what the rules do to a packet.
type Fate struct {
	Drops  []Drop // where it is dropped for sure
	Doubts []Doubt
	// Translated is set if a DNAT, redirect or TPROXY rule applies to the packet, or may.
	Translated bool
}

// Doubt is a chain that drops a packet or not, depending on something unknown.
type Doubt struct {
	Drop Drop // what happens at worst
	Rule Drop // the rule that could not be judged
	// AllowList is set if the packet is dropped for sure, unless the rules name its remote address.
	AllowList bool
}

// Follow takes a packet through all chains, in the kernel's order. addrs has the addresses of each
// interface, which decide where a packet goes after DNAT. If the packet's remote address is not set,
// rules that only block particular addresses cause no doubt.
func (s *Ruleset) Follow(p Packet, addrs map[string][]netip.Prefix) Fate {
	fate := s.follow(p, addrs)
	remote := p.Src
	if p.Hook == Output {
		remote = p.Dst
	}
	if remote.IsValid() || len(fate.Doubts) == 0 {
		return fate
	}
	p.stranger = true
	stranger := s.follow(p, addrs)
	for _, d := range stranger.Drops {
		at := slices.IndexFunc(fate.Doubts, func(o Doubt) bool { return o.Drop.base == d.base })
		if at >= 0 {
			stranger.Doubts = append(stranger.Doubts, Doubt{d, fate.Doubts[at].Rule, true})
		}
	}
	fate.Doubts = stranger.Doubts
	return fate
}

// variant is one form that the packet may have after the chains so far.
type variant struct {
	packet  Packet
	guess   *rule // see route.guess
	dropped bool
	by      *rule // gave the last chain's verdict; nil: its policy
}

// maxVariants limits the work on rules that spread connections over many addresses.
const maxVariants = 32

func (s *Ruleset) follow(p Packet, addrs map[string][]netip.Prefix) (fate Fate) {
	alive := []variant{{packet: p}}
	for _, c := range s.bases {
		var all, passed []variant
		for _, v := range alive {
			all = append(all, s.pass(c, v, addrs)...)
		}
		for _, v := range all {
			fate.Translated = fate.Translated || v.packet.translated || v.packet.proxied
			if v.by != nil && v.packet.Hook == nowhere {
				fate.Doubts = append(fate.Doubts, Doubt{Drop: v.by.place(), Rule: v.by.place()})
			}
			if !v.dropped {
				passed = addVariant(passed, v)
			}
		}
		// The variant without a guess, if one is left, is the most likely.
		likely := all[max(0, slices.IndexFunc(all, func(v variant) bool { return v.guess == nil }))]
		at := slices.IndexFunc(all, func(v variant) bool { return v.dropped != likely.dropped })
		switch {
		case len(passed) == 0:
			fate.Drops = append(fate.Drops, s.drop(c, likely))
			continue // later chains may need a rule too
		case at >= 0:
			worst, guess := all[at], all[at].guess
			if likely.dropped {
				worst = likely
			}
			fate.Doubts = append(fate.Doubts, Doubt{Drop: s.drop(c, worst), Rule: guess.place()})
		}
		alive = passed
	}
	return fate
}

func addVariant(list []variant, v variant) []variant {
	at := slices.IndexFunc(list, func(o variant) bool { return o.packet == v.packet })
	switch {
	case at >= 0 && v.guess == nil:
		list[at] = v
	case at < 0 && (len(list) < maxVariants || v.guess == nil):
		list = append(list, v)
	}
	return list
}

// pass takes a packet through one base chain.
func (s *Ruleset) pass(c *chain, v variant, addrs map[string][]netip.Prefix) (out []variant) {
	if !c.meets(&v.packet) {
		return []variant{{packet: v.packet, guess: v.guess}}
	}
	w := walk{s: s, p: &v.packet, known: map[*chain]routes{}}
	for _, r := range w.through(c, 0) {
		next := variant{packet: v.packet, guess: cmp.Or(v.guess, r.guess), by: r.by,
			dropped: cmp.Or(r.verdict, c.policy) == "drop"}
		if r.effects.notrack && c.priority <= conntrackPriority {
			next.packet.State = "untracked"
		}
		next.packet.proxied = next.packet.proxied || r.effects.tproxy
		if r.verdict == "dnat" {
			next.packet = r.by.dnat.apply(next.packet, addrs)
		}
		out = append(out, next)
	}
	return out
}

// meets reports whether the kernel takes a packet through a base chain.
func (c *chain) meets(p *Packet) bool {
	opensConnection := p.Hook == Input && p.State == "new" && !p.translated
	if c.destNAT && !opensConnection {
		return false
	}
	return slices.Contains(hooks[p.Hook], c.hook) && c.sees(p)
}

// Priorities of the kernel's own work at the prerouting hook.
const (
	conntrackPriority = -200
	destNATPriority   = -100
)

// sortBases lists the base chains in the order in which a packet meets them.
func (s *Ruleset) sortBases() {
	order := []string{"prerouting", "input", "forward", "output", "postrouting"}
	s.bases = slices.DeleteFunc(slices.Clone(s.chains), func(c *chain) bool { return c.hook == "" })
	effective := func(c *chain) int {
		if c.destNAT { // its own priority only orders it among the NAT chains
			return destNATPriority
		}
		return c.priority
	}
	slices.SortStableFunc(s.bases, func(a, b *chain) int {
		return cmp.Or(cmp.Compare(slices.Index(order, a.hook), slices.Index(order, b.hook)),
			cmp.Compare(effective(a), effective(b)), cmp.Compare(a.priority, b.priority))
	})
}

func (s *Ruleset) drop(c *chain, v variant) Drop {
	d := Drop{Program: c.program, Family: c.family, Table: c.table, Chain: c.name, Rule: "policy drop",
		managed: s.manager(c), base: c, at: c.name, by: v.by, seen: v.packet}
	if v.by != nil {
		d.Rule, d.at = v.by.text, v.by.chain.name
	}
	return d
}

// place says where a rule is.
func (r *rule) place() Drop {
	c := r.chain
	return Drop{Program: c.program, Family: c.family, Table: c.table, Chain: c.name, Rule: r.text}
}
