package firewall

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// parseIPTables reads iptables-save(8).
func (s *Ruleset) parseIPTables(program, text string) {
	family := "ip"
	if strings.HasPrefix(program, "ip6") {
		family = "ip6"
	}
	table := ""
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		switch {
		case strings.HasPrefix(line, "*"):
			table = line[1:]
		case strings.HasPrefix(line, ":"):
			f := strings.Fields(line[1:])
			if len(f) < 2 {
				continue
			}
			c := &chain{program: program, family: family, table: table, name: f[0],
				sourceNAT: table == "nat" && f[0] == "POSTROUTING"}
			if f[1] != "-" && table != "nat" { // one of the kernel
				c.hook, c.policy = strings.ToLower(f[0]), strings.ToLower(f[1])
			}
			s.chains = append(s.chains, c)
		case strings.HasPrefix(line, "-A "):
			w := split(line)
			if c := s.find(&chain{program: program, family: family, table: table}, w[1]); c != nil {
				c.rules = append(c.rules, iptablesRule(w[2:], program+" "+line))
			}
		}
	}
}

// split is for words of which some are in quotes.
func split(line string) (out []string) {
	for line = strings.TrimSpace(line); line != ""; line = strings.TrimSpace(line) {
		end := strings.IndexByte(line, ' ')
		if line[0] == '"' {
			end = 1
			for end < len(line) && line[end] != '"' {
				if line[end] == '\\' {
					end++
				}
				end++
			}
			end++
		}
		if end < 0 || end > len(line) {
			end = len(line)
		}
		out = append(out, strings.Trim(line[:end], `"`))
		line = line[end:]
	}
	return out
}

// iptablesRule reads the options of a rule. One that is not known may say anything.
func iptablesRule(words []string, text string) rule {
	r := rule{text: text}
	for turn := false; len(words) > 0; {
		option := words[0]
		if words = words[1:]; option == "!" {
			turn = true
			continue
		}
		n := slices.IndexFunc(words, func(w string) bool { return strings.HasPrefix(w, "-") || w == "!" })
		if n < 0 {
			n = len(words)
		}
		args := words[:n]
		words = words[n:]
		switch option {
		case "-j", "-g":
			if len(args) > 0 {
				r.verdict, r.target = iptablesTarget(option, args[0])
			}
			words = nil // what follows are options of the target
		case "-m", "--comment":
		default:
			r.tests = append(r.tests, not(turn, iptablesTest(option, args)))
		}
		turn = false
	}
	return r
}

func iptablesTarget(option, name string) (verdict, target string) {
	switch name {
	case "ACCEPT", "RETURN":
		return strings.ToLower(name), ""
	case "DROP", "REJECT":
		return "drop", ""
	case "SNAT", "MASQUERADE":
		return "snat", ""
	}
	if option == "-g" {
		return "goto", name
	}
	return "jump", name // LOG and the like are no chains, and go on
}

func iptablesTest(option string, args []string) test {
	if t := ipvsTest(option, strings.Join(args, " ")); t != nil {
		return t
	}
	if len(args) == 0 {
		if option == "--syn" {
			return flagTest([]string{"fin", "syn", "rst", "ack"}, []string{"syn"})
		}
		return unknown
	}
	list := strings.Split(args[0], ",")
	anyOf := func(of func(*Packet) value) test {
		return func(p *Packet) truth {
			best, v := no, of(p)
			for _, w := range list {
				best = max(best, v(w))
			}
			return best
		}
	}
	switch option {
	case "-i":
		return anyOf(func(p *Packet) value { return device(p.In) })
	case "-o":
		return anyOf(func(p *Packet) value { return device(p.Out) })
	case "-s":
		return anyOf(func(p *Packet) value { return network(p.Src) })
	case "-d":
		return anyOf(func(p *Packet) value { return network(p.Dst) })
	case "-p":
		return anyOf(func(p *Packet) value { return protocol(p.Proto) })
	case "--dport", "--dports":
		return anyOf(func(p *Packet) value { return portRange(p.DPort) })
	case "--sport", "--sports":
		return anyOf(func(p *Packet) value { return portRange(p.SPort) })
	case "--icmp-type", "--icmpv6-type":
		return anyOf(icmpType)
	case "--ctstate", "--state":
		return anyOf(func(p *Packet) value {
			return func(w any) truth { return truthOf(strings.EqualFold(word(w), p.State)) }
		})
	case "--pkt-type", "--dst-type":
		return anyOf(func(p *Packet) value { return kindOf(p.Dst) })
	case "--tcp-flags":
		if len(args) == 2 {
			return flagTest(strings.Split(strings.ToLower(args[0]), ","),
				strings.Split(strings.ToLower(args[1]), ","))
		}
	}
	return unknown
}

// ipvsTest reads an option of the ipvs match; nil: it is another option.
func ipvsTest(option, arg string) test {
	var t test
	switch option {
	case "--ipvs":
		t = func(*Packet) truth { return yes }
	case "--vaddr":
		t = func(p *Packet) truth { return address(p.IPVS.Addr)(arg) }
	case "--vport":
		t = func(p *Packet) truth { return portRange(p.IPVS.Port)(arg) }
	case "--vproto":
		t = func(p *Packet) truth { return protocol(p.Proto)(arg) }
	case "--vdir":
		t = func(*Packet) truth { return truthOf(arg == "ORIGINAL") }
	case "--vmethod":
		t = func(p *Packet) truth { return truthOf(arg == p.IPVS.Method) }
	default:
		return nil
	}
	return func(p *Packet) truth {
		if p.IPVS == nil {
			return maybe
		}
		return t(p)
	}
}

// network is address for what iptables prints: an address always has the length of its network.
func network(a netip.Addr) value {
	return func(w any) truth { return address(a)(w) }
}

func portRange(n int) value {
	return func(w any) truth {
		from, to, is := strings.Cut(word(w), ":")
		if !is {
			to = from
		}
		low, err := strconv.ParseFloat(from, 64)
		high, err2 := strconv.ParseFloat(to, 64)
		if err != nil || err2 != nil {
			return maybe
		}
		return port(n)(object{"range": []any{low, high}})
	}
}

// flagTest compares those flags of TCP that are in mask.
func flagTest(mask, want []string) test {
	return func(p *Packet) truth {
		if p.Proto != numbers["tcp"] {
			return absent
		}
		if p.Flags == "" {
			return maybe
		}
		for _, f := range mask {
			if strings.Contains(p.Flags, f) != slices.Contains(want, f) {
				return no
			}
		}
		return yes
	}
}
