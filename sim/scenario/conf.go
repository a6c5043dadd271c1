package scenario

import (
	"fmt"
	"net/netip"
	"time"

	"quorate/sim/wire"
)

// Configurations is what a backend does with the world, its files and its store.
type Configurations interface {
	World(World) error
	Conf(Conf) error
	Stage(Conf) error
	Push(Push) error
	Put(Put) error
	Disk(Disk) error
}

// World is who is there, and how they are connected. The zero value of a field means its default.
type World struct {
	Nodes   []string     // directors: d4 is .4 and 02:00:00:00:00:04, by the digits of its name
	Clients []string     // c1 is .201 and ..:c9
	Real    []string     // real servers: rs1 is .221, rs1@10.0.0.50 has that address
	Delay   wire.Range   // of every path (50us..500us)
	Seed    uint64       // of everything that is left to chance
	LANs    int          // segments; every host has a card eth0, eth1 … on each (1)
	Net     netip.Prefix // of the first segment, a /24 (10.0.0.0/24); the next ones follow
	// Ifaces and Nets, if given, name each host's card on each segment, and each segment's net. A
	// card has another name on some hosts as "eth0/d2:ens3".
	Ifaces []string
	Nets   []netip.Prefix
	// Nets6, if given, are the /64 of each segment: every host has an IPv6 address in it, with its
	// number, and a link-local one.
	Nets6 []netip.Prefix
	// Addrs are addresses that hosts have, as "d1/eth0/10.0.0.7": instead of the one made of the
	// host's number or, outside the segment's net, besides it.
	Addrs []string
	// First is added to each director's number, which keeps the directors clear of low VIPs.
	First int
	// Keepalived and FRR are the directors that run these instead of clusterd.
	Keepalived, FRR []string
	// Unfenced are the directors whose kernel has no nftables.
	Unfenced []string
	// Shuffle runs what happens at one instant in an order drawn from the seed.
	Shuffle bool
}

// Conf is a keepalived.conf for some directors.
type Conf struct {
	Nodes []string
	Text  string
}

// Push is a keepalived.conf for all of them.
type Push struct {
	At     string        // the director that is asked first; empty: one that reaches a majority
	Spread time.Duration // within which members activate it, where a backend decides on that
	Once   bool          // nobody repeats it if that director dies
	Text   string
}

// Put is a write into the replicated store.
type Put struct {
	Key, Value string
	At         string        // the director that is asked; empty: any
	Lease      time.Duration // that the director keeps alive; 0: the key stays
}

// Disk is what a director's disk does: one of the fields that follow its name.
type Disk struct {
	Node     string
	Full, OK bool
	Slow     time.Duration // for every write; counts if nothing else is said
	Crash    string        // what becomes of a write during which the power fails
}

// Fates are the values of Disk.Crash.
func Fates() []string { return []string{"chance", "kept", "torn", "lost"} }

func parsePrefix(s string) (netip.Prefix, error) {
	p, err := netip.ParsePrefix(s)
	if err != nil {
		return p, fmt.Errorf("%q: expected a network, such as 10.0.0.0/24 or 2001:db8::/64", s)
	}
	return p, nil
}

func node(to *string) arg { return at("a node", text("NODE", to)) }

func nodes(to *[]string) arg { return hostList("NODE", to) }

func confVerbs() []verb {
	return []verb{
		fault("world", "creates the hosts and the network. The default addresses are 10.0.0.1 for d1, "+
			"10.0.0.201 for the first client and 10.0.0.221 for rs1. 'first=10' moves d1 to 10.0.0.11, d2 "+
			"to 10.0.0.12, and so on",
			func(w *World) []arg {
				return []arg{
					key("nodes", list("(d1,d2)", &w.Nodes)),
					opt(oneOf(key("client", list("c1", &w.Clients)),
						key("clients", list("(c1,c2)", &w.Clients)))),
					opt(key("real", list("(rs1,rs2@10.0.0.50)", &w.Real))),
					opt(key("delay", parsed("50us..500us", &w.Delay, wire.ParseRange))),
					opt(key("seed", number("N", &w.Seed, 0, 1<<63))),
					opt(key("keepalived", list("(d2)", &w.Keepalived))),
					opt(key("frr", list("(d3)", &w.FRR))),
					opt(key("unfenced", list("(d1)", &w.Unfenced))),
					opt(key("lans", number("N", &w.LANs, 1, 64))),
					opt(key("net", parsed("10.0.0.0/24", &w.Net, parsePrefix))),
					opt(flag("shuffle", &w.Shuffle)),
					opt(key("ifaces", list("(eth0,eth1/d2:ens3)", &w.Ifaces))),
					opt(key("nets", several("(10.0.0.0/24,…)", &w.Nets, parsePrefix))),
					opt(key("nets6", several("(2001:db8::/64,…)", &w.Nets6, parsePrefix))),
					opt(key("addrs", list("(d1/eth0/10.0.0.7,…)", &w.Addrs))),
					opt(key("first", number("N", &w.First, 0, 199))),
				}
			},
			Backend.World,
			func(World) string { return "The network is set up with these options: …." }),
		fault("conf", "installs a configuration file on nodes, and starts or reloads their daemons; a "+
			"daemon that you stopped stays stopped",
			func(c *Conf) []arg { return []arg{nodes(&c.Nodes), conf(&c.Text)} },
			Backend.Conf,
			func(c Conf) string {
				if len(c.Nodes) > 1 {
					return names(c.Nodes) + " get a configuration file and start, or reload if already running."
				}
				return names(c.Nodes) + " gets a configuration file and starts, or reloads if already " +
					"running."
			}),
		fault("stage", "prepares daemons for a new configuration, as the first step of a push does. They "+
			"keep running the old configuration, but accept adverts that match either the old or the new one",
			func(c *Conf) []arg { return []arg{nodes(&c.Nodes), conf(&c.Text)} },
			Backend.Stage,
			func(c Conf) string {
				return "A new configuration is staged on " + names(c.Nodes) +
					". It is not active yet, but adverts that match it are accepted."
			}),
		fault("push", "pushes a configuration, through the director named in 'at=', if any. 'spread=' "+
			"sets how long members may take to apply it. An interrupted push is retried on another "+
			"director, unless you add 'once'. The timeline shows the outcome",
			func(p *Push) []arg {
				p.Spread = 200 * time.Millisecond
				return []arg{
					opt(key("at", text("d2", &p.At))),
					opt(key("spread", duration("200ms", &p.Spread, 0))),
					opt(flag("once", &p.Once)),
					conf(&p.Text),
				}
			},
			Backend.Push,
			func(p Push) string { return "An operator pushes a configuration" + maybe(" on ", p.At) + "." }),
		act("put", "writes a key to the cluster store, and checks that the write is never lost. With "+
			"'lease=5s', the key expires 5s after its writer dies",
			func(p *Put) []arg {
				return []arg{
					at("a key", text("KEY", &p.Key)),
					at("a value", text("VALUE", &p.Value)),
					opt(key("at", text("d2", &p.At))),
					opt(key("lease", duration("5s", &p.Lease, time.Second))),
				}
			},
			Backend.Put,
			func(p Put) string { return "The key " + p.Key + " is written to the store." }),
		fault("disk", "sets how a director's disk behaves from now on. 'full' rejects writes. 'ok' repairs "+
			"the disk and restarts the store if it had failed. 'slow=' delays every write. 'crash=' sets "+
			"how much of a write survives a power failure: 'kept' (all), 'torn' (part), 'lost' (none) or "+
			"'chance' (random)",
			func(d *Disk) []arg {
				return []arg{node(&d.Node), oneOf(
					flag("full", &d.Full),
					flag("ok", &d.OK),
					key("slow", duration("500ms", &d.Slow, 0)),
					key("crash", choice(&d.Crash, Fates()...)),
				)}
			},
			Backend.Disk,
			func(d Disk) string {
				what := "takes " + d.Slow.String() + " for every write"
				switch {
				case d.Full:
					what = "is full"
				case d.OK:
					what = "works"
				case d.Crash != "":
					part := map[string]string{"chance": "a random amount", "kept": "all", "torn": "part",
						"lost": "none"}[d.Crash]
					return "If " + d.Node + " later loses power during a write, its disk will keep " + part +
						" of that write."
				}
				return "The disk of " + d.Node + " " + what + "."
			}),
	}
}
