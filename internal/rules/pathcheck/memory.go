package pathcheck

import (
	"net/netip"
	"time"

	"quorate/internal/rules/fitness"
)

// Memory is what has worked on a host since it booted. A process leaves it for its successor, because no other director
// can give the contrast for a fault that all of them share.
type Memory struct {
	Gateways [2]GatewayMemory `json:"gateways"`           // IPv4, IPv6
	Services []netip.AddrPort `json:"services,omitempty"` // see Tracker.Memory
	// Findings says that the host checks were reporting some, so they are not those of a host that is still booting.
	Findings bool `json:"findings,omitempty"`
}

// GatewayMemory is a default route that the host has had.
type GatewayMemory struct {
	Dev string `json:"dev,omitempty"`
	Baseline
	// Fault is reported again at once, so that an upgrade does not look like a repair.
	Fault string        `json:"fault,omitempty"`
	Since time.Duration `json:"since_ns,omitempty"` // from boot
}

// Memory returns what has worked, whether or not it still does.
func (g *Gateway) Memory() GatewayMemory {
	if g.adopted || !g.settled {
		return GatewayMemory{}
	}
	m := GatewayMemory{Dev: g.known.Dev, Baseline: g.expected(), Fault: g.fault()}
	if m.Fault != "" {
		m.Since = g.since
	}
	return m
}

// Recall takes the Memory of an earlier process. It must precede the first Hold.
func (g *Gateway) Recall(m GatewayMemory) {
	if !m.Gateway.IsValid() {
		return
	}
	g.known, g.always, g.settled = Route{m.Dev, m.Gateway}, m.Static, true
	g.answers, g.worked, g.loss.calibrated, g.large.passed = m.Answers, m.Answers, m.AnswersAll, m.Size
	switch g.since = m.Since; m.Fault {
	case fitness.NoRoute, fitness.Gateway:
		g.bad, g.lost, g.worked = confirmations, m.Fault == fitness.NoRoute, g.worked || m.Fault == fitness.Gateway
	case fitness.MTU:
		g.large.misses = largeMisses
	case fitness.Loss:
		if g.loss.calibrated { // otherwise no measurement would end it
			g.loss.lost, g.loss.high = []int{lossLow}, true
		}
	}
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
