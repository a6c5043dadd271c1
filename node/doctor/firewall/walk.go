package firewall

import (
	"cmp"
	"slices"
)

const maxDepth = 32

// effects are the statements that change a packet's treatment without ending the chain.
type effects struct{ notrack, tproxy bool }

func (e effects) and(o effects) effects { return effects{e.notrack || o.notrack, e.tproxy || o.tproxy} }

// route is one way that a packet may take through a chain and the chains that it calls.
type route struct {
	verdict string // accept, drop or dnat; empty: the packet returns from the chain
	by      *rule  // gave the verdict
	effects effects
	// guess is the first rule that was assumed to match. It is nil on the route that assumes no such match.
	guess *rule
}

// routes has one route for each distinct outcome.
type routes []route

func (rs *routes) add(r route) {
	at := slices.IndexFunc(*rs, func(o route) bool {
		sameTarget := r.verdict != "dnat" || o.by == r.by
		return o.verdict == r.verdict && o.effects == r.effects && sameTarget
	})
	switch {
	case at < 0:
		*rs = append(*rs, r)
	case r.guess == nil:
		(*rs)[at] = r
	}
}

// walk finds the routes of one packet.
type walk struct {
	s     *Ruleset
	p     *Packet
	known map[*chain]routes
}

// through returns every way in which the packet may leave a chain.
func (w *walk) through(c *chain, depth int) routes {
	if known, found := w.known[c]; found {
		return known
	}
	if depth > maxDepth { // the kernel refuses such rules
		return routes{{verdict: "accept"}}
	}
	var ended routes
	going := routes{{}}
	for i := 0; i < len(c.rules) && len(going) > 0; i++ {
		r := &c.rules[i]
		match := r.matches(w.p)
		if match <= no {
			continue
		}
		var next routes
		var guess *rule
		if match == maybe {
			next, guess = slices.Clone(going), r
		}
		for _, step := range w.apply(c, r, depth) {
			for _, before := range going {
				after := route{step.verdict, step.by, before.effects.and(step.effects).and(r.effects),
					cmp.Or(before.guess, guess, step.guess)}
				if step.verdict == "" && r.verdict != "return" && r.verdict != "goto" {
					next.add(after)
				} else {
					ended.add(after)
				}
			}
		}
		going = next
	}
	for _, r := range going {
		ended.add(r)
	}
	w.known[c] = ended
	return ended
}

// apply returns the outcomes of a rule that matches.
func (w *walk) apply(c *chain, r *rule, depth int) routes {
	switch r.verdict {
	case "accept", "drop", "dnat":
		return routes{{verdict: r.verdict, by: r}}
	case "queue": // a program decides
		return routes{{verdict: "accept", by: r}, {verdict: "drop", by: r, guess: r}}
	case "jump", "goto":
		if next := w.s.find(c, r.target); next != nil {
			return w.through(next, depth+1)
		}
	}
	return routes{{}}
}
