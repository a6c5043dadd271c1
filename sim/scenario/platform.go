package scenario

import (
	"fmt"
	"time"

	"quorate/sim/wire"
)

// Platform is what a backend does to the switches, hypervisors and network managers that hosts
// depend on.
type Platform interface {
	PortPause(PortPause) error
	HostPause(HostPause) error
	AddrFlush(AddrFlush) error
	ARPCache(ARPCache) error
}

// optional calls a method of a backend that implements the interface I.
func optional[I, A any](do func(I, A) error) func(Backend, A) error {
	return func(b Backend, a A) error {
		p, err := extension[I](b)
		if err != nil {
			return err
		}
		return do(p, a)
	}
}

// PortPause is a switch port that passes nothing for a while and keeps its carrier.
type PortPause struct {
	Host string
	For  time.Duration
	Card string // empty: the first
}

// HostPause stops whole machines, including their kernels, for a while.
type HostPause struct {
	Hosts []string
	For   time.Duration
	// StopClock stops their monotonic clocks too, so they cannot tell how long they were paused.
	StopClock bool
}

// AddrFlush removes all addresses from an interface. The host's own addresses return after For.
type AddrFlush struct {
	Host string
	For  time.Duration
	Card string // empty: the first
}

// ARPCache is how long a host uses ARP and ND entries without verifying them.
type ARPCache struct {
	Host    string
	Timeout time.Duration // 0: as Linux does
}

// ARPProxy is whether switches answer ARP requests and neighbor solicitations themselves.
type ARPProxy struct{ On bool }

func platformVerbs() []verb {
	return []verb{
		fault("port-pause", "makes a host's switch port drop all frames for a while. The link stays up, "+
			"as in a bond failover or spanning-tree convergence",
			func(p *PortPause) []arg {
				return []arg{host(&p.Host), at("a duration", duration("300ms", &p.For, time.Millisecond)),
					card(&p.Card)}
			},
			optional(Platform.PortPause),
			func(p PortPause) string {
				return fmt.Sprintf("The switch port of %s%s drops all traffic for %v.", p.Host,
					maybe(" on ", p.Card), p.For)
			}),
		fault("host-pause", "pauses whole machines, as a hypervisor does. Incoming frames are queued. "+
			"With 'stop-clock', the monotonic clocks stop too",
			func(p *HostPause) []arg {
				return []arg{key("for", duration("2s", &p.For, time.Millisecond)),
					opt(flag("stop-clock", &p.StopClock)), hostList("HOST", &p.Hosts)}
			},
			optional(Platform.HostPause),
			func(p HostPause) string {
				return fmt.Sprintf("The hypervisor pauses %s for %v.", names(p.Hosts), p.For)
			}),
		fault("addr-flush", `removes all addresses from an interface, like "ip addr flush". The host's `+
			`own addresses return after the given time`,
			func(f *AddrFlush) []arg {
				return []arg{host(&f.Host), at("a duration", duration("100ms", &f.For, time.Millisecond)),
					card(&f.Card)}
			},
			optional(Platform.AddrFlush),
			func(f AddrFlush) string {
				return fmt.Sprintf("All addresses of %s%s are removed. "+
					"The addresses that the host had at boot return after %v.", f.Host,
					maybe(" on ", f.Card), f.For)
			}),
		act("arp-proxy", "makes switches answer ARP requests and neighbor solicitations for addresses "+
			"they have seen, even when the host is gone",
			func(p *ARPProxy) []arg { return []arg{oneOf(flag("on", &p.On), flag("off", new(bool)))} },
			func(b Backend, p ARPProxy) error {
				return each(b, func(lan *wire.LAN) { lan.SetARPProxy(p.On) })
			},
			func(p ARPProxy) string {
				if p.On {
					return "Switches answer ARP and ND for addresses they have seen."
				}
				return "Switches forward ARP and ND."
			}),
		act("arp-cache", "makes a host keep its ARP and ND entries for the given time, as a router does. "+
			"Gratuitous ARP still updates the entries. 0s restores the Linux default",
			func(c *ARPCache) []arg {
				return []arg{host(&c.Host), at("a duration", duration("4h", &c.Timeout, 0))}
			},
			optional(Platform.ARPCache),
			func(c ARPCache) string {
				if c.Timeout == 0 {
					return c.Host + " verifies ARP and ND entries as Linux does."
				}
				return fmt.Sprintf("%s waits %v before it verifies a cached ARP or ND entry.", c.Host,
					c.Timeout)
			}),
	}
}
