package pathcheck

import (
	"net/netip"
	"time"
)

// Memory is what has worked on a host since it booted. A process leaves it for its successor, because no other director
// can give the contrast for a fault that all of them share.
type Memory struct {
	Gateways [2]GatewayMemory `json:"gateways"`           // IPv4, IPv6
	Services []netip.AddrPort `json:"services,omitempty"` // see Tracker.Memory
}

// GatewayMemory is a default route that the host has had.
type GatewayMemory struct {
	Dev string `json:"dev,omitempty"`
	Baseline
}

// Memory returns what has worked, whether or not it still does.
func (g *Gateway) Memory() GatewayMemory {
	if g.adopted || !g.settled {
		return GatewayMemory{}
	}
	return GatewayMemory{g.known.Dev, g.expected()}
}

// Recall takes the Memory of an earlier process. It must follow the first Hold.
func (g *Gateway) Recall(m GatewayMemory) {
	if !m.Gateway.IsValid() || !m.Static && !g.holds {
		return
	}
	g.known, g.always, g.settled = Route{m.Dev, m.Gateway}, m.Static, true
	g.answers, g.worked, g.loss.calibrated, g.large.passed = m.Answers, m.Answers, m.AnswersAll, m.Size
}

// Memory returns the sampled services that have passed a probe.
func (t *Tracker) Memory() (worked []netip.AddrPort) {
	for _, x := range t.samples {
		if x.worked {
			worked = append(worked, x.addr)
		}
	}
	return worked
}

// Recall takes the Memory of an earlier process. It must precede the first Pick.
func (t *Tracker) Recall(now time.Duration, worked []netip.AddrPort) {
	t.targets = map[netip.AddrPort]*target{}
	for _, addr := range worked {
		t.targets[addr] = &target{addr: addr, listed: now, expected: true, worked: true}
		t.sample(t.targets[addr])
	}
}

// Forget treats all services as if they had never passed a probe.
func (t *Tracker) Forget() {
	for _, x := range t.targets {
		x.worked, x.expected = false, false
	}
}
