package firewall

import (
	"net/netip"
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
	State        string // of connection tracking: new, established, invalid or untracked
	IPVS         *IPVS  // nil: not known

	translated bool // by DNAT or a redirect
	proxied    bool // by TPROXY
	stranger   bool // no rule names the remote address, which is not set
}

// IPVS describes the virtual server that has handled a packet. What is empty is not known.
type IPVS struct {
	Addr   netip.Addr
	Port   int
	Method string // as iptables names it: MASQ or GATE
}

// Ruleset is the whole packet filter of a host.
type Ruleset struct {
	chains []*chain
	bases  []*chain // those with a hook, see sortBases
}

// chain is one of a table; those with a hook are where packets come in.
type chain struct {
	program, family, table, name string
	backend                      string    // nftBackend, or the program whose own tables have the chain
	listed                       []listing // the rules in nft's view
	hook, policy                 string
	rules                        []rule
	priority                     int
	sourceNAT                    bool // a NAT chain at the postrouting hook
	destNAT                      bool // a NAT chain at the prerouting hook
}

// nftBackend is the kernel's nf_tables, which nft and iptables-nft share.
const nftBackend = "nft"

type rule struct {
	text    string // for people
	tests   []test
	verdict string // accept, drop, return, jump, goto, snat, dnat, queue; empty: none
	target  string
	dnat    destination
	effects effects
	chain   *chain
}

// setNAT marks a base chain as one for NAT. Of those, only a prerouting chain changes what is dropped.
func (c *chain) setNAT() {
	c.sourceNAT, c.destNAT = c.hook == "postrouting", c.hook == "prerouting"
	if !c.destNAT {
		c.hook = ""
	}
}

func (c *chain) add(rules ...rule) {
	for _, r := range rules {
		r.chain = c
		c.rules = append(c.rules, r)
	}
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
	base                          *chain
	at                            string // the chain that has the rule
	by                            *rule  // nil: the policy
	seen                          Packet // as that chain sees it
}

// sees says whether packets of this family come by.
func (c *chain) sees(p *Packet) bool {
	six := p.Dst.Is6() || p.Src.Is6()
	return c.family == "inet" || (c.family == "ip6") == six && c.family != "bridge" && c.family != "arp" &&
		c.family != "netdev"
}

func (s *Ruleset) find(from *chain, name string) *chain {
	for _, c := range s.chains {
		if c.backend == from.backend && c.family == from.family && c.table == from.table && c.name == name {
			return c
		}
	}
	return nil
}

// Parse reads what the programs have printed. What cannot be read drops nothing.
func Parse(dumps []Dump) (*Ruleset, error) {
	s := &Ruleset{}
	var shared Ruleset // what iptables-nft has printed
	for _, d := range dumps {
		switch {
		case d.Program == "nft":
			if err := s.parseNFT(d.Text); err != nil {
				return nil, err
			}
		case strings.Contains(d.Text, "(nf_tables)"):
			shared.parseIPTables(d.Program, d.Text)
		default:
			s.parseIPTables(d.Program, d.Text)
		}
	}
	s.addShared(shared.chains)
	s.sortBases()
	return s, nil
}
