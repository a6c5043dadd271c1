package firewall

import (
	"net/netip"
	"slices"
	"strings"
)

// Dump is what a program has printed: "nft -j list ruleset", or iptables-save and its relatives.
type Dump struct {
	Program string // nft, iptables, ip6tables, iptables-legacy ...
	Text    string
}

// Hook is where a packet is on its way through the host.
type Hook string

// Hooks of the packet filter.
const (
	Input   Hook = "input"
	Output  Hook = "output"
	Forward Hook = "forward"
)

// hooks are those that a packet passes as well.
var hooks = map[Hook][]string{Input: {"prerouting", "input"}, Output: {"output", "postrouting"},
	Forward: {"prerouting", "forward", "postrouting"}}

// Packet is one that may be dropped. What is empty is not known.
type Packet struct {
	Hook         Hook
	In, Out      string // interfaces
	Src, Dst     netip.Addr
	Proto        int    // of IP
	SPort, DPort int    // 0: any
	Flags        string // of TCP: syn, ack or synack
	ICMP         string // the ICMP type: echo-request or echo-reply
	State        string // of connection tracking: new, established or invalid
	IPVS         *IPVS  // nil: not known
}

// IPVS describes the virtual server that has handled a packet. What is empty is not known.
type IPVS struct {
	Addr   netip.Addr
	Port   int
	Method string // as iptables names it: MASQ or GATE
}

// Ruleset is the whole packet filter of a host.
type Ruleset struct{ chains []*chain }

// chain is one of a table; those with a hook are where packets come in.
type chain struct {
	program, family, table, name string
	hook, policy                 string
	rules                        []rule
	sourceNAT                    bool // a NAT chain at the postrouting hook
}

type rule struct {
	text    string // for people
	tests   []test
	verdict string // accept, drop, return, jump, goto, snat; empty: none
	target  string
}

// truth is what a test says of a packet.
type truth int

const (
	absent truth = iota - 1 // a packet without that header matches neither "==" nor "!="
	no
	maybe
	yes
)

type test func(*Packet) truth

func truthOf(b bool) truth {
	if b {
		return yes
	}
	return no
}

// not turns an answer around, if it is to be.
func not(turn bool, t test) test {
	if !turn {
		return t
	}
	return func(p *Packet) truth {
		if t := t(p); t != absent {
			return yes - t
		}
		return no
	}
}

func unknown(*Packet) truth { return maybe }

func (r *rule) matches(p *Packet) truth {
	out := yes
	for _, t := range r.tests {
		out = min(out, t(p))
	}
	return out
}

// Drop is where a packet ends.
type Drop struct {
	Program, Family, Table, Chain string
	Rule                          string // "policy drop", or the rule
	managed                       string // the program that writes these rules: firewalld or ufw
}

// Drops returns where a packet is dropped for sure: nowhere, or in one chain, or in several.
func (s *Ruleset) Drops(p Packet) (out []Drop) {
	for _, c := range s.chains {
		if c.hook == "" || !slices.Contains(hooks[p.Hook], c.hook) || !c.sees(&p) {
			continue
		}
		w := walk{s: s, p: &p}
		verdict, rule := w.through(c, 0)
		if verdict != "drop" && verdict != "accept" {
			verdict, rule = c.policy, "policy drop"
		}
		if verdict == "drop" && !w.doubt {
			out = append(out, Drop{c.program, c.family, c.table, c.name, rule, s.manager(c)})
		}
	}
	return out
}

// sees says whether packets of this family come by.
func (c *chain) sees(p *Packet) bool {
	six := p.Dst.Is6() || p.Src.Is6()
	return c.family == "inet" || (c.family == "ip6") == six && c.family != "bridge" && c.family != "arp" &&
		c.family != "netdev"
}

func (s *Ruleset) manager(c *chain) string {
	if c.table == "firewalld" {
		return c.table
	}
	if slices.ContainsFunc(s.chains, func(o *chain) bool {
		return o.program == c.program && strings.HasPrefix(o.name, "ufw-")
	}) {
		return "ufw"
	}
	return ""
}

// walk is one packet on its way through a chain and those that it calls.
type walk struct {
	s     *Ruleset
	p     *Packet
	doubt bool // it may have been accepted before
}

const maxDepth = 32

// through returns the verdict that ends the way, and by which rule; empty: the end of the chain.
func (w *walk) through(c *chain, depth int) (verdict, by string) {
	if depth > maxDepth {
		w.doubt = true
		return "", ""
	}
	for i := range c.rules {
		r := &c.rules[i]
		m := r.matches(w.p)
		if m <= no || r.verdict == "" {
			continue
		}
		verdict, by := r.verdict, r.text
		if verdict == "jump" || verdict == "goto" {
			next := w.s.find(c, r.target)
			if next == nil {
				continue
			}
			verdict, by = w.through(next, depth+1)
			if verdict == "" && r.verdict == "goto" {
				verdict = "return"
			}
		}
		switch {
		case verdict == "":
		case m == yes && verdict == "return":
			return "", ""
		case m == yes:
			return verdict, by
		case verdict != "drop":
			w.doubt = true
		}
	}
	return "", ""
}

func (s *Ruleset) find(from *chain, name string) *chain {
	for _, c := range s.chains {
		if c.program == from.program && c.family == from.family && c.table == from.table && c.name == name {
			return c
		}
	}
	return nil
}

// Parse reads what the programs have printed. What cannot be read drops nothing.
func Parse(dumps []Dump) (*Ruleset, error) {
	s := &Ruleset{}
	for _, d := range dumps {
		if d.Program == "nft" {
			if err := s.parseNFT(d.Text); err != nil {
				return nil, err
			}
			continue
		}
		s.parseIPTables(d.Program, d.Text)
	}
	// nft lists the tables of iptables-nft as well, and understands less of them
	for _, d := range dumps {
		if d.Program != "nft" && strings.Contains(d.Text, "(nf_tables)") {
			s.chains = slices.DeleteFunc(s.chains, func(c *chain) bool {
				return c.program == "nft" && slices.ContainsFunc(s.chains, func(o *chain) bool {
					return o.program == d.Program && o.family == c.family && o.table == c.table
				})
			})
		}
	}
	return s, nil
}
