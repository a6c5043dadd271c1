package scenario

import (
	"errors"
	"fmt"
	"net/netip"
	"time"

	"quorate/sim/wire"
)

// Network is what a backend does with cables, switches and what is on them.
type Network interface {
	NIC(NIC) error
	Filter(Filter) error
	// Wires has a function change the segments, which are never none.
	Wires(change func([]Segment) error) error
	IGMP(IGMP) error
	STP(STP) error
	Addr(Addr) error
	GARP(GARP) error
	Advert(Advert) error
}

// NIC is what becomes of a host's cable.
type NIC struct {
	Host  string
	State string // up, down, deaf or mute
	Card  string // empty: the first
}

// Filter is whether a host's packet filter drops adverts on their way out (On), or all IP
// that comes in (Closed).
type Filter struct {
	Host   string
	On     bool
	Closed bool
}

// IGMP is what switches do with multicast: how long a report counts (0: they do not look), and how
// often a querier asks for them (0: there is none).
type IGMP struct {
	State      string // on or off
	Age, Query time.Duration
}

func (i *IGMP) check() error {
	if i.State == "off" && (i.Age != 0 || i.Query != 0) {
		return errors.New("\"age\" and \"querier\" apply only with IGMP snooping on")
	}
	if i.State == "on" && i.Age == 0 {
		i.Age = wire.GroupAge
	}
	return nil
}

// CAM is what becomes of the switches' address tables.
type CAM struct {
	Flush bool
	Size  int // 0: as large as need be, -1: not said
	Age   time.Duration
}

func (c *CAM) check() error {
	limits := c.Size >= 0 || c.Age > 0
	if c.Flush == limits {
		return errors.New("expected either \"flush\" or limits (size=, age=)")
	}
	return nil
}

func (c CAM) set(lan *wire.LAN) {
	if c.Flush {
		lan.Flush()
	} else {
		lan.SetCAM(max(c.Size, 0), c.Age)
	}
}

// STP is how long a port is blocked after its link came up.
type STP struct{ For time.Duration }

// Addr is an address that somebody adds or deletes by hand.
type Addr struct {
	Host string
	Do   string // add or del
	Addr netip.Prefix
	Card string // empty: the first
}

// GARP is the announcement of an address.
type GARP struct {
	Host string
	Addr netip.Addr
	Card string // empty: the first
}

// Advert are adverts with nothing of a protocol machine behind them.
type Advert struct {
	Host                string
	VRID, Prio, Version uint8
	VIPs                []netip.Addr
	Int                 time.Duration
	Auth                string
	TTL                 uint8
	Src                 netip.Addr // not valid: the host's own
	Count               int
	Every               time.Duration
}

func parseAddrOrPrefix(s string) (netip.Prefix, error) {
	if p, err := netip.ParsePrefix(s); err == nil {
		return p, nil
	}
	a, err := ParseAddr(s)
	if err != nil {
		return netip.Prefix{}, err
	}
	return netip.PrefixFrom(a, a.BitLen()), nil
}

func card(to *string) arg { return opt(at("an interface", text("eth0", to))) }

func networkVerbs() []verb {
	return []verb{
		fault("nic", "plugs in or pulls a cable. With 'deaf' the link stays up but receives nothing, and "+
			"with 'mute' it sends nothing",
			func(n *NIC) []arg {
				return []arg{host(&n.Host),
					at("up, down, deaf or mute", choice(&n.State, "up", "down", "deaf", "mute")),
					card(&n.Card)}
			},
			Backend.NIC,
			func(n NIC) string {
				return "The cable of " + n.Host + maybe(" on ", n.Card) + map[string]string{
					"up": " is plugged in.", "down": " is pulled.",
					"deaf": " works in one direction only: the host receives nothing.",
					"mute": " works in one direction only: the host cannot send.",
				}[n.State]
			}),
		fault("filter", "sets a host's packet filter: 'on' rejects outgoing adverts with a send error, "+
			"'closed' drops all incoming IP packets, and 'off' drops nothing",
			func(f *Filter) []arg {
				return []arg{host(&f.Host), oneOf(flag("on", &f.On), flag("closed", &f.Closed),
					flag("off", new(bool)))}
			},
			Backend.Filter,
			func(f Filter) string {
				if f.Closed {
					return "The packet filter of " + f.Host + " drops all incoming IP packets."
				}
				if f.On {
					return "The packet filter of " + f.Host + " drops its adverts."
				}
				return "The packet filter of " + f.Host + " drops nothing."
			}),
		fault("igmp", "turns IGMP snooping on or off. Without 'querier', group memberships expire after "+
			"'age' (default: 260s), and hosts stop receiving adverts",
			func(i *IGMP) []arg {
				return []arg{
					at("on or off", choice(&i.State, "on", "off")),
					opt(key("age", duration("260s", &i.Age, time.Second))),
					opt(key("querier", duration("125s", &i.Query, time.Second))),
				}
			},
			Backend.IGMP,
			func(i IGMP) string {
				switch {
				case i.State == "off":
					return "Switches send multicast to every port."
				case i.Query > 0:
					return fmt.Sprintf("Switches use IGMP snooping, and a querier sends a query every %v.", i.Query)
				}
				return "Switches use IGMP snooping, without a querier."
			}),
		fault("cam", "flushes or limits the switches' MAC address tables; frames to unknown addresses are flooded",
			func(c *CAM) []arg {
				c.Size = -1
				return []arg{
					opt(flag("flush", &c.Flush)),
					opt(key("size", number("N", &c.Size, 0, 1<<20))),
					opt(key("age", duration("300s", &c.Age, 0))),
				}
			},
			func(b Backend, c CAM) error { return each(b, c.set) },
			func(c CAM) string {
				if c.Flush {
					return "Switches flush their MAC address tables."
				}
				return "The switches' MAC address tables are limited: …."
			}),
		fault("stp", "makes switches block a port for the given time after its link comes up; "+
			"0s disables blocking",
			func(s *STP) []arg { return []arg{at("a duration", duration("30s", &s.For, 0))} },
			Backend.STP,
			func(s STP) string {
				return fmt.Sprintf("From now on, a switch port is blocked for %v after its link comes up.",
					s.For)
			}),
		fault("addr", "adds or deletes an address without the daemon's knowledge, on a director or any "+
			"other host",
			func(a *Addr) []arg {
				return []arg{
					host(&a.Host), at("add or del", choice(&a.Do, "add", "del")),
					at("an address", parsed("10.0.0.100[/24]", &a.Addr, parseAddrOrPrefix)), card(&a.Card),
				}
			},
			Backend.Addr,
			func(a Addr) string {
				return fmt.Sprintf("An operator runs \"ip addr %s %v\" on %s.", a.Do, a.Addr, a.Host)
			}),
		fault("garp", "makes a host send a gratuitous ARP or neighbour advertisement for an address",
			func(g *GARP) []arg {
				return []arg{host(&g.Host), at("an address", address("10.0.0.100", &g.Addr)), card(&g.Card)}
			},
			Backend.GARP,
			func(g GARP) string { return g.Host + " announces that it has " + g.Addr.String() + "." }),
		fault("advert", "sends forged adverts from a host",
			func(a *Advert) []arg {
				a.Version, a.TTL, a.Int, a.Count, a.Every = 2, 255, time.Second, 1, time.Second
				return []arg{
					host(&a.Host),
					key("vrid", number("51", &a.VRID, 0, 255)),
					key("prio", number("200", &a.Prio, 0, 255)),
					key("vips", several("(10.0.0.100)", &a.VIPs, ParseAddr)),
					opt(key("version", number("2", &a.Version, 0, 3))),
					opt(key("int", duration("1s", &a.Int, 0))),
					opt(key("auth", text("PASSWORD", &a.Auth))),
					opt(key("ttl", number("255", &a.TTL, 0, 255))),
					opt(key("src", address("10.0.0.9", &a.Src))),
					opt(key("count", number("1", &a.Count, 0, 1_000_000))),
					opt(key("every", duration("1s", &a.Every, 0))),
				}
			},
			Backend.Advert,
			func(a Advert) string { return a.Host + " sends forged adverts: …." }),
	}
}
