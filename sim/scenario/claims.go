package scenario

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Judge is what a backend says of its world. A claim that does not hold is an error by [Failed].
type Judge interface {
	ExpectOwner(Owner) (string, error)
	ExpectClient(Client) (string, error)
	ExpectConnections(Connections) (string, error)
	ExpectWeight(Weight) (string, error)
	ExpectEvent(Event) (string, error)
	ExpectRejected(Rejected) (string, error)
	ExpectAdverts(Adverts) (string, error)
	ExpectGeneration(Generation) (string, error)
	Check(Check) (string, error)
	Show(Show) (string, error)
	Pcap(Pcap) error
	Trace() (string, error)
}

// Baseline is implemented by a backend that can compare a run with plain VRRP.
type Baseline interface {
	ExpectNeverWorse(NeverWorse) (string, error)
}

// Owner claims who owns a VIP. It must hold now, and have held ever since Within after the last
// fault at the latest.
type Owner struct {
	VIP    netip.Addr // not valid: the only one there is
	Text   string     // as owner=d1|d2
	Sets   [][]string // of one of them are the owners, in order of their names
	Count  int        // or so many are there; -1: Sets
	Within time.Duration
}

// Holds reports whether these owners are as claimed.
func (o Owner) Holds(held []string) bool {
	if o.Count >= 0 {
		return len(held) == o.Count
	}
	held = slices.Sorted(slices.Values(held))
	return slices.ContainsFunc(o.Sets, func(set []string) bool { return slices.Equal(held, set) })
}

// Hosts are all names that it has.
func (o Owner) Hosts() []string { return slices.Concat(o.Sets...) }

func (o *Owner) owners(key, show string) arg {
	return arg{key: key, value: value{show, func(_, text string) error {
		o.Text = key + "=" + text
		if n, err := strconv.ParseUint(text, 10, 16); err == nil && key != "owner" {
			o.Count = int(n)
			return nil
		}
		for alternative := range strings.SplitSeq(text, "|") {
			o.Sets = append(o.Sets, slices.Sorted(slices.Values(split(alternative))))
		}
		return nil
	}}}
}

// Client claims what a client has got since the last fault.
type Client struct {
	Name   string
	VIP    netip.Addr // not valid: the only one that it asks
	Outage []Bound    // its longest time without an answer
	Lost   []Bound    // connections that came to nothing
	Served []string   // by one of them was the last answer; empty: not said
}

func (c *Client) check() error {
	if len(c.Outage)+len(c.Lost)+len(c.Served) == 0 {
		return errors.New("client= needs a condition to check: add outage<=…, outage>=…, lost<=… or served=…")
	}
	return nil
}

// Connections claims how many of those that clients keep open were lost since the last fault. One
// on which a question has waited for a second counts as well.
type Connections struct {
	VIP  netip.Addr // not valid: to all of them
	Lost []Bound

	named bool
}

// Judge compares, open being how many there have been since the fault and silent how many of them
// have waited for an answer too long.
func (c Connections) Judge(open, lost, silent int, why string) (string, error) {
	if open == 0 {
		return "", Failed(`no client has opened a long-lived connection: add the line "load CLIENT ` +
			`VIP:PORT keep", followed by a "run" line`)
	}
	said := fmt.Sprintf("%d of %d connections lost", lost, open)
	waiting := ""
	if silent > 0 {
		waiting = fmt.Sprintf(", plus %d still waiting for an answer", silent)
	}
	if broken, ok := Broken(c.Lost, int64(lost+silent)); ok {
		if why != "" {
			why = " (" + strings.TrimPrefix(why, ", ") + ")"
		}
		return "", Failed(`%s since the last fault%s%s; the scenario expects "lost%v"`, said, why, waiting, broken)
	}
	return "ok: " + said + waiting + "\n", nil
}

// Weight claims the weight of a real server in the tables of directors.
type Weight struct {
	Server string
	Weight int        // -1: it is not in the table
	Node   string     // whose table; empty: of everybody whose checker works
	VIP    netip.Addr // of one service; not valid: of all
	Within time.Duration
}

// Holds reports whether a table with these weights of the real server is as claimed.
func (w Weight) Holds(list []int) bool {
	if w.Weight < 0 {
		return len(list) == 0
	}
	return len(list) > 0 && !slices.ContainsFunc(list, func(n int) bool { return n != w.Weight })
}

// Text is the weight as the directive has it.
func (w Weight) Text() string {
	if w.Weight < 0 {
		return "none"
	}
	return strconv.Itoa(w.Weight)
}

func parseWeight(s string) (int, error) {
	if s == "none" {
		return -1, nil
	}
	n, err := strconv.ParseUint(s, 10, 31)
	if err != nil {
		return 0, fmt.Errorf("%q: expected a number or none", s)
	}
	return int(n), nil
}

// Event claims how often directors have told something since the last fault, or run a notify
// script.
type Event struct {
	Event  string // as vrrp.master
	Notify string // or the state that a script was run for
	Node   string // empty: any
	Reason string // empty: any
	Counts []Bound
	Within time.Duration // the first of them
}

// Rejected claims how many adverts a director has refused for a reason since it started.
type Rejected struct {
	Reason string
	Node   string
	Counts []Bound
}

// Adverts claims that a host sends adverts, and how long at most it has paused since the last
// fault.
type Adverts struct {
	Host string
	Gap  []Bound
}

// Generation claims which generation directors run.
type Generation struct {
	Number int64
	Node   string // empty: everybody who works
}

// NeverWorse claims that the run so far has cost clients no more than it would have with keepalived
// on every director, and has run no extra notify script.
type NeverWorse struct{}

// Check judges the invariants. Violated is for scenarios that show what plain VRRP cannot do, Live
// leaves out S1, which a killed or paused daemon breaks, Safe what needs some time to come true.
type Check struct{ Live, Safe, Violated bool }

// Show prints what there is.
type Show struct{ What string }

// Pcap records every frame from now on.
type Pcap struct{ File string }

// Broken is the first bound that a number does not keep; without any it is to be one at least.
func Broken(list []Bound, n int64) (Bound, bool) {
	if len(list) == 0 {
		list = []Bound{{Op: ">=", N: 1, Text: "1"}}
	}
	i := slices.IndexFunc(list, func(b Bound) bool { return !b.Holds(n) })
	if i < 0 {
		return Bound{}, false
	}
	return list[i], true
}

func since(to *time.Duration, show string) arg { return opt(key("within", duration(show, to, 0))) }

func ofVIP(to *netip.Addr) arg { return opt(key("vip", address("A", to))) }

func onNode(to *string) arg { return opt(key("node", text("d2", to))) }

func howOften(to *[]Bound) arg { return opt(compared("count", counts(">=1", to))) }

// claim is one of the things that expect can ask.
func claim[A describer](help string, args func(*A) []arg, do func(Backend, A) (string, error)) verb {
	return ask("expect", help, args, do, A.sentence)
}

func claimVerbs() []verb {
	return []verb{
		claim("checks who owns the VIP. 'owners=' takes a number or a list such as (d1,d2). In every "+
			"'expect' line, 'within=' is measured from the last fault",
			func(o *Owner) []arg {
				o.Count = -1
				return []arg{
					oneOf(o.owners("owner", "d2"), o.owners("owners", "2")),
					ofVIP(&o.VIP), since(&o.Within, "3s"),
				}
			},
			Backend.ExpectOwner),
		claim("checks a client's longest outage and failed connections since the last fault, and which "+
			"server answered last",
			func(c *Client) []arg {
				return []arg{
					key("client", text("c1", &c.Name)), ofVIP(&c.VIP),
					opt(compared("outage", times("<=3s", &c.Outage))),
					opt(key("served",
						parsed("d2", &c.Served, func(s string) ([]string, error) {
							return strings.Split(s, "|"), nil
						}))),
					opt(compared("lost", counts("<=3", &c.Lost))),
				}
			},
			Backend.ExpectClient),
		claim("checks how many long-lived client connections were lost or are unanswered",
			func(c *Connections) []arg {
				return []arg{flag("connections", &c.named), compared("lost", counts("=0", &c.Lost)),
					ofVIP(&c.VIP)}
			},
			Backend.ExpectConnections),
		claim("checks a real server's weight in the directors' IPVS tables; 'none' means that the server "+
			"is not in the table, or stays there only for its connections",
			func(w *Weight) []arg {
				return []arg{
					key("server", text("rs1", &w.Server)),
					key("weight", parsed("3|0|none", &w.Weight, parseWeight)),
					onNode(&w.Node), ofVIP(&w.VIP), since(&w.Within, "15s"),
				}
			},
			Backend.ExpectWeight),
		claim("checks how often an event was reported or a notify script ran since the last fault",
			func(e *Event) []arg {
				return []arg{
					oneOf(key("event", eventName(&e.Event)),
						key("notify", notifyName(&e.Notify))),
					onNode(&e.Node), opt(key("reason", reasonName(&e.Reason))), howOften(&e.Counts),
					since(&e.Within, "3s"),
				}
			},
			Backend.ExpectEvent),
		claim("checks how many adverts a director has rejected for the given reason, counted from "+
			"the director's start",
			func(r *Rejected) []arg {
				return []arg{
					key("rejected", rejectName(&r.Reason)), key("node", text("d1", &r.Node)),
					howOften(&r.Counts),
				}
			},
			Backend.ExpectRejected),
		claim("checks the longest gap between a director's adverts",
			func(a *Adverts) []arg {
				return []arg{key("adverts", text("d1", &a.Host)), compared("gap", times("<=1s", &a.Gap))}
			},
			Backend.ExpectAdverts),
		claim("checks which generation one director, or every running director, is using",
			func(g *Generation) []arg {
				return []arg{key("generation", number("2", &g.Number, 0, 1<<40)), onNode(&g.Node)}
			},
			Backend.ExpectGeneration),
		ask("expect", "replays the scenario with keepalived on every director, and fails if quorate does "+
			"worse: an outage that is over 100ms longer, an extra broken connection, or an extra run of a "+
			"notify script",
			func(*NeverWorse) []arg { return []arg{flag("never-worse", new(bool))} },
			func(b Backend, n NeverWorse) (string, error) {
				base, err := extension[Baseline](b)
				if err != nil {
					return "", err
				}
				return base.ExpectNeverWorse(n)
			},
			func(NeverWorse) string { return "The run so far must be no worse than with plain VRRP." }),
		viaClaim(),
		ask("check", "checks the invariants listed in docs/reference/scenarios.md. Add 'live' to skip the split "+
			"brain check (S1), or 'safe' to skip the recovery check (L1). With 'violated', the step "+
			"passes only if an invariant is violated",
			func(c *Check) []arg {
				return []arg{opt(flag("live", &c.Live)), opt(flag("safe", &c.Safe)),
					opt(flag("violated", &c.Violated))}
			},
			Backend.Check,
			func(c Check) string {
				switch {
				case c.Violated:
					return "At least one invariant must be violated."
				case c.Live:
					return "The invariants are checked, except S1 (one owner per VIP)."
				case c.Safe:
					return "The safety invariants are checked."
				}
				return "The invariants are checked."
			}),
		ask("show", "prints the selected part of the current state",
			func(s *Show) []arg {
				return []arg{at("a topic to show", choice(&s.What, "owners", "arp", "state", "switch",
					"counters", "ipvs", "routes", "baseline"))}
			},
			Backend.Show, nil),
		act("pcap", "records every frame from now on, per interface",
			func(p *Pcap) []arg { return []arg{at("a file name", text("FILE", &p.File))} },
			Backend.Pcap, nil),
		ask("trace", "prints a hash of the run so far; identical runs have the same hash",
			none, func(b Backend, _ nothing) (string, error) { return b.Trace() }, nil),
	}
}
