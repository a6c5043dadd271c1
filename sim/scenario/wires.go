package scenario

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"quorate/sim/wire"
)

// Segment is a switch whose ports are those of all hosts, in their order.
type Segment struct {
	*wire.LAN
	Card string // what dev= calls it: its interface on the first director
}

// hosts are the names of all there are.
func (s Segment) hosts() (names []string) {
	for i := range s.Ports() {
		names = append(names, s.Port(i).Host)
	}
	return names
}

// each does something to every switch.
func each(b Backend, do func(*wire.LAN)) error {
	return b.Wires(func(segments []Segment) error {
		for _, s := range segments {
			do(s.LAN)
		}
		return nil
	})
}

func heal(b Backend) error { return each(b, (*wire.LAN).Heal) }

// Paths are directions between hosts.
type Paths struct {
	List []Path
	Dev  string // of one segment, empty: of all
}

// Path is a direction from one host to another; "*" is every host.
type Path struct{ From, To string }

// takes reports whether a direction between two hosts is meant.
func (p Paths) takes(from, to string) bool {
	return from != to && slices.ContainsFunc(p.List, func(p Path) bool {
		return (p.From == "*" || p.From == from) && (p.To == "*" || p.To == to)
	})
}

// change does something to every direction that is meant.
func (p Paths) change(b Backend, set func(*wire.Path)) error {
	return b.Wires(func(segments []Segment) error {
		hosts := segments[0].hosts()
		for _, path := range p.List {
			for _, name := range []string{path.From, path.To} {
				if name != "*" && !slices.Contains(hosts, name) {
					return NoHost(name, hosts)
				}
			}
		}
		if p.Dev != "" {
			i := slices.IndexFunc(segments, func(s Segment) bool { return s.Card == p.Dev })
			if i < 0 {
				return fmt.Errorf("no interface %q: expected an interface of the simulated hosts, such as %s",
					p.Dev,
					segments[0].Card)
			}
			segments = segments[i : i+1]
		}
		for _, s := range segments {
			for i, from := range hosts {
				for k, to := range hosts {
					if p.takes(from, to) {
						set(s.Path(i, k))
					}
				}
			}
		}
		return nil
	})
}

func (p Paths) text() string {
	var all []string
	for _, path := range p.List {
		all = append(all, "from "+path.From+" to "+path.To)
	}
	return strings.ReplaceAll(strings.Join(all, " and "), "*", "any host")
}

// Cut loses everything on some paths, or only some classes of frames.
type Cut struct {
	Paths
	Proto wire.Class // 0: everything
}

// Chance is what happens to some of the frames on some paths.
type Chance struct {
	Paths
	Chance wire.Ratio
	Proto  wire.Class // loss only; 0: everything
	Timed  bool       // loss only, see wire.Path.LossTimed
}

// Delay is how long frames take.
type Delay struct {
	Paths
	Delay wire.Range
}

// Rate is how much paths carry.
type Rate struct {
	Paths
	Rate  wire.Rate
	Queue time.Duration
}

// MTU is how long packets may be.
type MTU struct {
	Paths
	MTU int
}

// Split are sides that do not reach each other; "*" is everybody whom no side names.
type Split struct {
	Sides [][]string
	text  string // as {a b}/{c}
}

func (s *Split) check() error {
	for g := range strings.SplitSeq(s.text, "/") {
		if !strings.HasPrefix(g, "{") || !strings.HasSuffix(g, "}") {
			return fmt.Errorf("each side of a partition must be in curly brackets, but %q is not", g)
		}
		s.Sides = append(s.Sides, split(g[1:len(g)-1]))
	}
	if len(s.Sides) < 2 {
		return fmt.Errorf("expected at least two sides, got %q", s.text)
	}
	return nil
}

// of tells on which side each host is.
func (s Split) of(hosts []string) ([]int, error) {
	side, others := slices.Repeat([]int{-1}, len(hosts)), -1
	for n, names := range s.Sides {
		for _, name := range names {
			if name == "*" {
				others = n
				continue
			}
			i := slices.Index(hosts, name)
			if i < 0 {
				return nil, NoHost(name, hosts)
			}
			if side[i] >= 0 {
				return nil, fmt.Errorf("%s is on two sides", name)
			}
			side[i] = n
		}
	}
	for i := range side {
		if side[i] < 0 {
			side[i] = others
		}
	}
	if i := slices.Index(side, -1); i >= 0 {
		return nil, fmt.Errorf("%s is not on any side: list every host, including clients, "+
			"or put * on one side",
			hosts[i])
	}
	return side, nil
}

func (s Split) do(b Backend) error {
	return b.Wires(func(segments []Segment) error {
		side, err := s.of(segments[0].hosts())
		if err != nil {
			return err
		}
		for _, seg := range segments {
			seg.Split(side)
		}
		return nil
	})
}

// paths are the words A>B and the segment.
func paths(p *Paths) (between, dev arg) {
	between = arg{
		what: "a direction such as d1>d2 or d1>*", many: true,
		fits: func(text string) bool { return strings.Contains(text, ">") },
		value: value{"A>B", func(_, text string) error {
			from, to, _ := strings.Cut(text, ">")
			p.List = append(p.List, Path{from, to})
			return nil
		}},
	}
	return between, opt(key("dev", text("eth1", &p.Dev)))
}

// byChance is a verb about some of the frames on paths.
func byChance(name, help string, set func(*wire.Path, wire.Ratio), tell string) verb {
	return fault(name, help,
		func(c *Chance) []arg {
			between, dev := paths(&c.Paths)
			return []arg{between, chance(&c.Chance), dev}
		},
		func(b Backend, c Chance) error {
			return c.change(b, func(p *wire.Path) { set(p, c.Chance) })
		},
		func(c Chance) string {
			return "Frames " + c.Paths.text() + " " + tell + " with probability " + c.Chance.String() + "."
		})
}

func chance(to *wire.Ratio) arg {
	return at("a probability as the last argument, such as 1/20", parsed("1/20", to, wire.ParseRatio))
}

// only says which traffic and which segment is meant.
func only(proto wire.Class, dev string) string {
	said := maybe(" on ", dev)
	if proto != 0 {
		said = " (" + proto.String() + " only)" + said
	}
	return said
}

func wireVerbs() []verb {
	return []verb{
		fault("cut", "drops all traffic, or one kind of traffic, from host A to host B; '*' means any "+
			"host. In every network verb, 'dev=' selects one segment (default: all)",
			func(c *Cut) []arg {
				between, dev := paths(&c.Paths)
				return []arg{between,
					opt(key("proto", parsed("vrrp+garp+arp+icmp", &c.Proto, wire.ParseClass))), dev}
			},
			func(b Backend, c Cut) error {
				return c.change(b, func(p *wire.Path) {
					if c.Proto == 0 || c.Proto == wire.Everything {
						p.Cut = true
					} else {
						p.CutOnly |= c.Proto
					}
				})
			},
			func(c Cut) string {
				return "Traffic " + c.Paths.text() + only(c.Proto, c.Dev) + " is blocked."
			}),
		fault("split", "partitions all hosts into sides that cannot reach each other; * means all hosts "+
			"not named",
			func(s *Split) []arg {
				return []arg{{what: "sides", many: true,
					value: value{"{a b}/{c}", func(_, text string) error {
						s.text += text // blanks may stand around the /
						return nil
					}}}}
			},
			func(b Backend, s Split) error { return s.do(b) },
			func(s Split) string { return "The network is partitioned: " + s.text + "." }),
		fault("heal", "removes all cuts, splits, loss, duplication, reordering, corruption, rate limits "+
			"and MTU limits; delays remain in effect",
			none, func(b Backend, _ nothing) error { return heal(b) },
			func(nothing) string { return "The network is repaired." }),
		fault("loss", "drops a random share of the frames from A to B (1/20 is one in 20). With 'timed', "+
			"a drop depends on the frame's kind and send time instead of on earlier frames. Use it to "+
			"compare runs that send different traffic",
			func(c *Chance) []arg {
				between, dev := paths(&c.Paths)
				return []arg{between, chance(&c.Chance),
					opt(key("proto", parsed("vrrp", &c.Proto, wire.ParseClass))), dev,
					opt(flag("timed", &c.Timed))}
			},
			func(b Backend, c Chance) error {
				return c.change(b, func(p *wire.Path) {
					p.Loss, p.LossOnly, p.LossTimed = c.Chance, c.Proto, c.Timed
					if c.Proto == wire.Everything {
						p.LossOnly = 0
					}
				})
			},
			func(c Chance) string {
				return "Frames " + c.Paths.text() + only(c.Proto, c.Dev) + " are lost with probability " +
					c.Chance.String() + "."
			}),
		byChance("dup", "duplicates frames at random",
			func(p *wire.Path, r wire.Ratio) { p.Dup = r }, "are duplicated"),
		byChance("reorder", "delays random frames by up to 10ms, so they arrive out of order",
			func(p *wire.Path, r wire.Ratio) { p.Reorder = r }, "are reordered"),
		byChance("corrupt", "flips a bit in random frames",
			func(p *wire.Path, r wire.Ratio) { p.Corrupt = r }, "are corrupted"),
		fault("delay", "delays frames without reordering them",
			func(d *Delay) []arg {
				between, dev := paths(&d.Paths)
				return []arg{between, at("a delay as the last argument, such as 1ms..5ms",
					parsed("1ms..5ms", &d.Delay, wire.ParseRange)), dev}
			},
			func(b Backend, d Delay) error {
				return d.change(b, func(p *wire.Path) { p.Delay = d.Delay })
			},
			func(d Delay) string {
				return "Frames " + d.Paths.text() + " are delayed by " + d.Delay.String() + "."
			}),
		fault("rate", "limits the bandwidth in one direction. Excess frames wait for up to the 'queue' "+
			"time, and are then dropped",
			func(r *Rate) []arg {
				between, dev := paths(&r.Paths)
				return []arg{
					between, at("a rate, such as 64kbit, or off",
						parsed("64kbit|off", &r.Rate, wire.ParseRate)),
					opt(key("queue", duration("100ms", &r.Queue, 0))), dev,
				}
			},
			func(b Backend, r Rate) error {
				return r.change(b, func(p *wire.Path) { p.Rate, p.Queue = r.Rate, r.Queue })
			},
			func(r Rate) string {
				if r.Rate == 0 {
					return "The bandwidth " + r.Paths.text() + " is no longer limited."
				}
				return "The bandwidth " + r.Paths.text() + " is limited to " + r.Rate.String() + "."
			}),
		fault("mtu", "drops frames whose Ethernet payload is larger than this many bytes",
			func(m *MTU) []arg {
				between, dev := paths(&m.Paths)
				return []arg{between, at("a number of bytes, such as 1400, or off",
					parsed("1400|off", &m.MTU, wire.ParseMTU)), dev}
			},
			func(b Backend, m MTU) error {
				return m.change(b, func(p *wire.Path) { p.MTU = m.MTU })
			},
			func(m MTU) string {
				if m.MTU == 0 {
					return "Frames of any size get through again " + m.Paths.text() + "."
				}
				return fmt.Sprintf("Packets %s are dropped if larger than %d bytes.", m.Paths.text(), m.MTU)
			}),
	}
}
