package firewall

import (
	"slices"
	"strconv"
	"strings"
)

// priorities are those of the tables' chains; that of filter is 0.
var priorities = map[string]int{"raw": -300, "mangle": -150, "nat": destNATPriority, "security": 50}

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
			c := &chain{program: program, backend: program, family: family, table: table, name: f[0],
				priority: priorities[table]}
			if f[1] != "-" { // one of the kernel
				c.hook, c.policy = strings.ToLower(f[0]), strings.ToLower(f[1])
			}
			if table == "nat" {
				c.setNAT()
			}
			s.chains = append(s.chains, c)
		case strings.HasPrefix(line, "-A "):
			w := split(line)
			if c := s.find(&chain{backend: program, family: family, table: table}, w[1]); c != nil {
				c.add(iptablesRule(w[2:], program+" "+line))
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
				r.setTarget(option, args[0], words)
			}
			words = nil // what follows are options of the target
		case "-m", "--comment", "--validmark", "--loose": // the last two only tune rpfilter
		default:
			r.tests = append(r.tests, not(turn, iptablesTest(option, args)))
		}
		turn = false
	}
	return r
}

// setTarget reads "-j NAME OPTIONS" or "-g NAME".
func (r *rule) setTarget(option, name string, options []string) {
	switch name {
	case "ACCEPT", "RETURN":
		r.verdict = strings.ToLower(name)
	case "DROP", "REJECT":
		r.verdict = "drop"
	case "SNAT", "MASQUERADE":
		r.verdict = "snat"
	case "DNAT", "REDIRECT", "NETMAP":
		r.verdict, r.dnat = "dnat", iptablesDestination(name, options)
	case "NFQUEUE", "QUEUE", "SYNPROXY":
		r.verdict = "queue"
	case "TPROXY":
		r.verdict, r.effects.tproxy = "accept", true
	case "NOTRACK", "CT":
		r.effects.notrack = name == "NOTRACK" || slices.Contains(options, "--notrack")
	default: // LOG and the like are no chains, and go on
		r.verdict, r.target = "jump", name
		if option == "-g" {
			r.verdict = "goto"
		}
	}
}

func iptablesTest(option string, args []string) test {
	if t := ipvsTest(option, strings.Join(args, " ")); t != nil {
		return t
	}
	// The packets have a route back to their source (-m rpfilter), and no IPv6 routing header.
	if option == "--invert" || option == "--rt-type" {
		return func(*Packet) truth { return no }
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
		return anyOf((*Packet).source)
	case "--mac-source":
		return anyOf((*Packet).sender)
	case "--src-range":
		from, to, _ := strings.Cut(args[0], "-")
		return func(p *Packet) truth { return p.source()(object{"range": []any{from, to}}) }
	case "--match-set":
		if args[len(args)-1] == "src" { // iptables-save does not print the members
			return anyOf((*Packet).sender)
		}
	case "-d":
		return anyOf((*Packet).destination)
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
			return func(w any) truth {
				state := strings.ToLower(word(w))
				return truthOf(state == p.State || state == "dnat" && p.translated)
			}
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
