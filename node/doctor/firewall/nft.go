package firewall

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// object is one of JSON, as libnftables-json(5) describes them.
type object = map[string]any

type nftSets map[string][]any // by family, table and name

func (s *Ruleset) parseNFT(text string) error {
	var doc struct{ Nftables []object }
	if err := json.Unmarshal([]byte(text), &doc); err != nil {
		return fmt.Errorf("parsing the output of nft: %w", err)
	}
	sets := nftSets{}
	for _, o := range doc.Nftables {
		for _, kind := range []string{"set", "map"} {
			if v, is := o[kind].(object); is {
				elems, _ := v["elem"].([]any)
				sets[fmt.Sprint(v["family"], " ", v["table"], " @", v["name"])] = elems
			}
		}
		if v, is := o["chain"].(object); is {
			c := &chain{program: "nft", backend: nftBackend, family: word(v["family"]),
				table: word(v["table"]), name: word(v["name"]), hook: word(v["hook"]),
				policy: word(v["policy"])}
			priority, _ := v["prio"].(float64)
			c.priority = int(priority)
			if word(v["type"]) == "nat" {
				c.setNAT()
			}
			s.chains = append(s.chains, c)
		}
	}
	for _, o := range doc.Nftables {
		v, is := o["rule"].(object)
		if !is {
			continue
		}
		c := s.find(&chain{backend: nftBackend, family: word(v["family"]), table: word(v["table"])},
			word(v["chain"]))
		exprs, _ := v["expr"].([]any)
		if c != nil {
			named := func(name string) []any { return sets[c.family+" "+c.table+" "+name] }
			rules := nftRules(exprs, fmt.Sprint("rule with handle ", v["handle"]), named)
			c.add(rules...)
			c.listed = append(c.listed, newListing(exprs, rules))
		}
	}
	return nil
}

// nftRules makes a rule of the statements of one; of a verdict map one for each of its elements.
func nftRules(exprs []any, text string, named func(string) []any) (out []rule) {
	r := rule{text: text}
	for _, e := range exprs {
		o, _ := e.(object)
		for kind, v := range o {
			switch kind {
			case "match":
				m, _ := v.(object)
				r.tests = append(r.tests, nftMatch(m, named))
			case "accept", "drop", "return":
				r.verdict = kind
			case "reject":
				r.verdict = "drop"
			case "snat", "masquerade":
				r.verdict = "snat"
			case "dnat", "redirect":
				r.verdict, r.dnat = "dnat", nftDestination(kind, v)
			case "queue", "synproxy":
				r.verdict = "queue"
			case "notrack":
				r.effects.notrack = true
			case "tproxy":
				r.effects.tproxy = true
			case "set": // an element may have a limit of its own
				if update, _ := v.(object); update["stmt"] != nil {
					r.tests = append(r.tests, unknown)
				}
			case "jump", "goto":
				to, _ := v.(object)
				r.verdict, r.target = kind, word(to["target"])
			case "vmap":
				m, _ := v.(object)
				return append(out, nftMap(r, m, named)...)
			case "xt":
				r.setExtension(v)
			case "limit", "quota", "connlimit", "ct count", "meter":
				r.tests = append(r.tests, unknown)
			}
		}
	}
	return append(out, r)
}

func nftMap(r rule, m object, named func(string) []any) (out []rule) {
	pairs := elements(m["data"], named)
	for _, e := range pairs {
		pair, _ := e.([]any)
		if len(pair) != 2 {
			continue
		}
		verdict, _ := pair[1].(object)
		for _, c := range nftRules([]any{verdict}, r.text, named) {
			c.tests = append(append([]test{}, r.tests...),
				nftMatch(object{"op": "==", "left": m["key"], "right": pair[0]}, named))
			out = append(out, c)
		}
	}
	return out
}

// elements are those of a set that is written out, or has a name.
func elements(v any, named func(string) []any) []any {
	if name, is := v.(string); is && strings.HasPrefix(name, "@") {
		return named(name)
	}
	if o, is := v.(object); is && o["set"] != nil {
		return elements(o["set"], named)
	}
	if list, is := v.([]any); is {
		return list
	}
	return []any{v}
}

// nftMatch compares a part of the packet with one value or several.
func nftMatch(m object, named func(string) []any) test {
	left, op := m["left"], word(m["op"])
	if o, is := left.(object); is && o["&"] != nil {
		return nftFlags(o["&"], m["right"], op)
	}
	if op == "in" && fmt.Sprint(left) == tcpFlags { // any of the flags is set
		return not(true, flagTest(words(m["right"]), nil))
	}
	part := nftPart(left)
	if part == nil || !slices.Contains([]string{"==", "!=", "!", "in", ""}, op) {
		return unknown
	}
	wanted := elements(m["right"], named)
	return not(op == "!=" || op == "!", func(p *Packet) truth {
		have := part(p)
		if have == nil {
			return maybe
		}
		best := absent
		for _, w := range wanted {
			best = max(best, have(w))
		}
		if len(wanted) == 0 {
			return no
		}
		return best
	})
}

// tcpFlags is the expression "tcp flags", as fmt prints it.
const tcpFlags = "map[payload:map[field:flags protocol:tcp]]"

// nftFlags reads "tcp flags & (fin|syn|rst|ack) == syn".
func nftFlags(and, right any, op string) test {
	pair, _ := and.([]any)
	if len(pair) != 2 || fmt.Sprint(pair[0]) != tcpFlags {
		return unknown
	}
	return not(op == "!=", flagTest(words(pair[1]), words(right)))
}

func words(v any) (out []string) {
	list, is := v.([]any)
	if !is {
		list = []any{v}
	}
	for _, w := range list {
		if o, is := w.(object); is { // {"|": [...]}
			out = append(out, words(o["|"])...)
			continue
		}
		out = append(out, fmt.Sprint(w))
	}
	return out
}

// value compares a part of a packet with one that is written in a rule.
type value func(want any) truth

// nftPart returns how a part of a packet is compared; nil: nobody here knows it.
func nftPart(left any) func(*Packet) value {
	o, _ := left.(object)
	if meta, is := o["meta"].(object); is {
		switch word(meta["key"]) {
		case "iifname", "iif":
			return func(p *Packet) value { return device(p.In) }
		case "oifname", "oif":
			return func(p *Packet) value { return device(p.Out) }
		case "l4proto":
			return func(p *Packet) value { return protocol(p.Proto) }
		case "nfproto":
			return func(p *Packet) value {
				six := p.Dst.Is6() || p.Src.Is6()
				return func(w any) truth { return truthOf((word(w) == "ipv6") == six) }
			}
		case "pkttype":
			return func(p *Packet) value { return kindOf(p.Dst) }
		}
	}
	ct, _ := o["ct"].(object)
	switch word(ct["key"]) {
	case "state":
		return func(p *Packet) value { return func(w any) truth { return truthOf(word(w) == p.State) } }
	case "status":
		return ctStatus
	}
	fib, _ := o["fib"].(object)
	switch flags := words(fib["flags"]); {
	case word(fib["result"]) == "type":
		return func(p *Packet) value { return kindOf(p.Dst) }
	case slices.Contains(flags, "saddr"):
		return func(*Packet) value { return reversePath }
	}
	if pay, found := o["payload"].(object); found {
		return payload(word(pay["protocol"]), word(pay["field"]))
	}
	return nil
}

// ctStatus compares a status bit of the packet's connection.
func ctStatus(p *Packet) value {
	return func(w any) truth {
		switch {
		case word(w) == "dnat":
			return truthOf(p.translated)
		case word(w) == "snat" && p.State == "new": // that happens after the filter
			return no
		}
		return maybe
	}
}

// reversePath compares the result of a route lookup for the source, which is taken to succeed.
func reversePath(w any) truth {
	switch w {
	case true:
		return yes
	case false, 0.0:
		return no
	}
	return maybe
}

// payload is a field of a header; a packet of another protocol does not have it.
func payload(header, field string) func(*Packet) value {
	never := func(any) truth { return absent }
	switch header + " " + field {
	case "ip protocol", "ip6 nexthdr":
		return func(p *Packet) value { return inFamily(p, header, protocol(p.Proto)) }
	case "ip saddr", "ip6 saddr":
		return func(p *Packet) value { return inFamily(p, header, p.source()) }
	case "ip daddr", "ip6 daddr":
		return func(p *Packet) value { return inFamily(p, header, p.destination()) }
	case "ether saddr":
		return (*Packet).sender
	case "tcp dport", "udp dport", "sctp dport", "th dport":
		return func(p *Packet) value {
			if protocol(p.Proto)(header) == no && header != "th" {
				return never
			}
			return port(p.DPort)
		}
	case "tcp sport", "udp sport", "sctp sport", "th sport":
		return func(p *Packet) value {
			if protocol(p.Proto)(header) == no && header != "th" {
				return never
			}
			return port(p.SPort)
		}
	}
	if numbers[header] != 0 {
		return func(p *Packet) value {
			switch {
			case p.Proto != numbers[header]:
				return never
			case field == "type" && strings.HasPrefix(header, "icmp"):
				return icmpType(p)
			}
			return nil
		}
	}
	return nil
}

// icmpType compares the type of an echo message, written as a name or a number.
func icmpType(p *Packet) value {
	number := map[string]string{"echo-request": "8", "echo-reply": "0"}[p.ICMP]
	if p.Proto == numbers["icmpv6"] {
		number = map[string]string{"echo-request": "128", "echo-reply": "129"}[p.ICMP]
	}
	return func(w any) truth {
		if _, isRange := w.(object); isRange || p.ICMP == "" {
			return maybe
		}
		want := strings.TrimSuffix(fmt.Sprint(w), "/0") // iptables may add the code
		return truthOf(want == p.ICMP || want == number || want == "any")
	}
}

func inFamily(p *Packet, header string, v value) value {
	if six := p.Dst.Is6() || p.Src.Is6(); six != (header == "ip6") {
		return func(any) truth { return absent }
	}
	return v
}

func word(v any) string {
	s, _ := v.(string)
	return s
}

// device compares the name of an interface; a star or a plus at the end stands for the rest.
func device(name string) value {
	return func(w any) truth {
		want := word(w)
		if name == "" {
			return maybe
		}
		if short := strings.TrimRight(want, "*+"); short != want {
			return truthOf(strings.HasPrefix(name, short))
		}
		return truthOf(want == name)
	}
}

// numbers of protocols, as /etc/protocols names them.
var numbers = map[string]int{"icmp": 1, "igmp": 2, "ipencap": 4, "ipip": 4, "tcp": 6, "udp": 17, "gre": 47,
	"esp": 50, "ah": 51, "ipv6-icmp": 58, "icmpv6": 58, "vrrp": 112, "carp": 112, "sctp": 132}

func protocol(n int) value {
	return func(w any) truth {
		if f, is := w.(float64); is {
			w = strconv.Itoa(int(f))
		}
		name := strings.ToLower(word(w))
		if name == "all" || name == "ip" || name == "0" {
			return yes
		}
		want, err := strconv.Atoi(name)
		if err != nil {
			want = numbers[name]
		}
		return truthOf(want == n)
	}
}

// kindOf compares what an address is for: multicast, broadcast, or of this host.
func kindOf(a netip.Addr) value {
	return func(w any) truth {
		switch strings.ToLower(word(w)) {
		case "multicast":
			return truthOf(a.IsMulticast())
		case "local", "unicast", "host":
			return truthOf(!a.IsMulticast())
		}
		return no
	}
}

func port(n int) value {
	return func(w any) truth {
		if n == 0 {
			return maybe
		}
		switch w := w.(type) {
		case float64:
			return truthOf(int(w) == n)
		case object:
			if r, found := w["range"].([]any); found && len(r) == 2 {
				from, _ := r[0].(float64)
				to, _ := r[1].(float64)
				return truthOf(int(from) <= n && n <= int(to))
			}
		}
		return maybe // the name of a service
	}
}
