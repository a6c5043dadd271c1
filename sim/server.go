package sim

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"quorate/config"
	"quorate/sim/scenario"
)

// serverState is what a real server's program does with connections.
type serverState uint8

const (
	serverUp   serverState = iota
	serverDown             // no answer: a packet filter, or a queue that is full
	// the kernel accepts connections, the program never says anything: a TCP_CHECK finds nothing
	// wrong
	serverHang
	serverRefuse // the program has ended
)

func serverStates() []string { return []string{"up", "down", "hang", "refuse"} }

func (s serverState) String() string { return serverStates()[s] }

// serving is what a port does: state, or with flap that and up in turn.
type serving struct {
	state serverState
	flap  time.Duration
	since time.Duration
}

// serves is what a port of a real server does now; port 0 stands for those that are not named.
func (h *Host) serves(port uint16) serverState {
	s, ok := h.ports[port]
	if !ok {
		s = h.ports[0]
	}
	if s.flap > 0 && (h.w.now-s.since)/s.flap%2 == 1 {
		return serverUp
	}
	return s.state
}

// steady reports whether a port does not flap.
func (h *Host) steady(port uint16) bool {
	s, ok := h.ports[port]
	if !ok {
		s = h.ports[0]
	}
	return s.flap == 0
}

// Server sets what a real server's program does with connections.
func (b backend) Server(c scenario.Server) error {
	h, err := b.host(c.Name)
	if err != nil {
		return err
	}
	if !h.server {
		return fmt.Errorf("%s is not a real server: expected a name listed in real= on the \"world\" "+
			"line", h.Name)
	}
	if c.Port == 0 {
		h.ports = nil
	}
	if h.ports == nil {
		h.ports = map[uint16]serving{}
	}
	state := slices.Index(serverStates(), c.State)
	h.ports[c.Port] = serving{state: serverState(state), flap: c.Flap, since: b.w.now}
	h.serverLife()
	return nil
}

// realServer is a host of the option Real: NAME or NAME@ADDRESS.
func realServer(word string) (name string, addr netip.Addr, err error) {
	name, text, given := strings.Cut(word, "@")
	if !given {
		return name, addr, nil
	}
	if addr, err = scenario.ParseAddr(text); err != nil {
		return "", addr, fmt.Errorf("real server %s: %w", name, err)
	}
	return name, addr, nil
}

// serverOf is the host that a real_server block means, nil if the world has none with its address.
func (w *World) serverOf(addr netip.Addr) *Host {
	for _, h := range w.hosts {
		if h.server && slices.ContainsFunc(h.nics, func(n *nic) bool { return n.owns(addr) }) {
			return h
		}
	}
	return nil
}

// readyServers does on real servers what their administrator has done before a service can work
// with direct routing: its address is on lo, and nobody is told by ARP (arp_ignore 1, arp_announce
// 2).
func (w *World) readyServers(c *config.Config) {
	for _, v := range c.VirtualServers {
		if !v.Addr.V.Is4() {
			continue
		}
		for _, a := range v.Servers() {
			if h := w.serverOf(a.Addr()); h != nil && !slices.Contains(h.loopback, v.Addr.V) {
				h.loopback = append(h.loopback, v.Addr.V)
			}
		}
	}
}
