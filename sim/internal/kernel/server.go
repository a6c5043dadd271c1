package kernel

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"
)

// ServerState is how a real server treats connections to a port.
type ServerState uint8

// The states of a port.
const (
	ServerUp     ServerState = iota
	ServerDown               // no answer, because of a packet filter or a full queue
	ServerHang               // connections are accepted and never answered, so a TCP_CHECK passes
	ServerRefuse             // nothing listens
)

// serving is the state of a port. With flap, it alternates between state and ServerUp.
type serving struct {
	state ServerState
	flap  time.Duration
	since time.Duration
}

// SetServing sets the state of a port, or with port 0 of all ports. If flap is not zero, the port
// alternates between that state and ServerUp at this interval.
func (k *Kernel) SetServing(port uint16, state ServerState, flap time.Duration) {
	if port == 0 || k.ports == nil {
		k.ports = map[uint16]serving{}
	}
	k.ports[port] = serving{state, flap, k.now()}
}

// AddLoopback puts a service address on lo, as direct routing requires. The host does not answer ARP
// for it (arp_ignore 1, arp_announce 2).
func (k *Kernel) AddLoopback(a netip.Addr) {
	if !slices.Contains(k.loopback, a) {
		k.loopback = append(k.loopback, a)
	}
}

// Serves returns the current state of a port, and whether the state is steady or flaps.
func (v View) Serves(port uint16) (state ServerState, steady bool) {
	s, ok := v.k.ports[port]
	if !ok {
		s = v.k.ports[0]
	}
	if s.flap > 0 && (v.k.now()-s.since)/s.flap%2 == 1 {
		return ServerUp, false
	}
	return s.state, s.flap == 0
}

// ServerFaults describes what keeps a real server from serving. It is empty for a healthy server.
func (v View) ServerFaults() string {
	k := v.k
	switch {
	case !k.on:
		return "crashed"
	case !k.nics[0].up:
		return "link down"
	}
	text := ""
	for _, port := range slices.Sorted(maps.Keys(k.ports)) {
		sv := k.ports[port]
		if sv.state == ServerUp {
			continue
		}
		if text != "" {
			text += ", "
		}
		text += map[ServerState]string{ServerDown: "no answer", ServerHang: "hangs",
			ServerRefuse: "refuses"}[sv.state]
		if port != 0 {
			text += fmt.Sprintf(" :%d", port)
		}
		if sv.flap > 0 {
			text += fmt.Sprintf(" every other %v", sv.flap)
		}
	}
	return text
}
