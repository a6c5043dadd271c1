package firewall

import "slices"

// SourceNAT is a rule that rewrites the source address of a connection.
type SourceNAT struct {
	Program, Family, Table, Chain string
	Rule                          string
	// Certain is false if the outcome depends on something unknown, such as a packet mark.
	Certain bool
}

// SourceNAT finds the SNAT or masquerade rule that applies to the first packet of a connection. It
// prefers a rule that certainly applies to one that may.
func (s *Ruleset) SourceNAT(p Packet) (found SourceNAT, ok bool) {
	w := natWalk{s: s, p: &p}
	for _, c := range s.chains {
		if c.sourceNAT && c.sees(&p) {
			w.doubt = false
			w.through(c, true, 0)
		}
	}
	if len(w.found) == 0 {
		return SourceNAT{}, false
	}
	return w.found[max(0, slices.IndexFunc(w.found, func(n SourceNAT) bool { return n.Certain }))], true
}

// natWalk follows one packet through a NAT chain and the chains that it calls.
type natWalk struct {
	s     *Ruleset
	p     *Packet
	doubt bool // an earlier rule may have exempted the packet
	found []SourceNAT
}

// through reports whether the chain certainly ends the packet's traversal of the table. entered is
// false if the packet may not reach the chain.
func (w *natWalk) through(c *chain, entered bool, depth int) (ends bool) {
	if depth > maxDepth {
		return false
	}
	stays := true // no rule so far may have returned from this chain
	for i := range c.rules {
		r := &c.rules[i]
		m := r.matches(w.p)
		if m <= no {
			continue
		}
		reached := entered && stays && m == yes
		final := false
		switch r.verdict {
		case "snat":
			w.found = append(w.found, SourceNAT{c.program, c.family, c.table, c.name, r.text, reached && !w.doubt})
			final = true
		case "accept", "drop":
			w.doubt, final = true, true
		case "jump", "goto":
			if next := w.s.find(c, r.target); next != nil {
				final = w.through(next, reached, depth+1)
			}
		}
		leaves := r.verdict == "return" || r.verdict == "goto"
		if m == yes && (final || leaves) {
			return final && stays
		}
		stays = stays && !leaves
	}
	return false
}
