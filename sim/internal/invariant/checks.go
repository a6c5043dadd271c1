package invariant

import (
	"slices"

	"quorate/config"
	"quorate/sim/internal/kernel"
	"quorate/sim/wire"
)

// OverTCP reports whether a type of check is simulated, and connects to its server.
func OverTCP(kind string) bool {
	return slices.Contains([]string{"TCP_CHECK", "HTTP_GET", "SSL_GET", "SMTP_CHECK", "REDIS_CHECK"}, kind)
}

// Need is what a check needs from a server to pass.
type Need uint8

// The needs of checks.
const (
	NeedsNothing    Need = iota // the check is not simulated
	NeedsNoError                // silence passes, but a closed port or a failed ARP lookup does not
	NeedsHost                   // an answer from the server's kernel
	NeedsConnection             // an open port
	NeedsResponse
)

// NeedOf returns the need of a check.
func NeedOf(c *config.Check) Need {
	switch {
	case c.Kind == "TCP_CHECK":
		return NeedsConnection
	case OverTCP(c.Kind):
		return NeedsResponse
	case !c.ConnectIP.V.Is4():
	case c.Kind == "PING_CHECK":
		return NeedsHost
	case c.Kind == "UDP_CHECK" && !c.UDP.Reply.Set:
		return NeedsNoError
	case c.Kind == "UDP_CHECK", c.Kind == "DNS_CHECK":
		return NeedsResponse
	}
	return NeedsNothing
}

// passes reports whether a director's check would pass now, and whether that is certain.
func (j *Checker) passes(h *Host, c *config.Check) (good, known bool) {
	const class = wire.ClassTCP | wire.ClassARP
	need := NeedOf(c)
	if need == NeedsNothing {
		return true, true
	}
	if from := c.BindTo.V; from.IsValid() && !h.Local(from) {
		return false, false // the server keeps its last state
	}
	addr := c.ConnectIP.V
	i := slices.IndexFunc(j.hosts, func(s *Host) bool { return s.Server && s.BootsWith(addr) })
	if i < 0 {
		return false, need > NeedsHost && !slices.ContainsFunc(j.hosts, func(x *Host) bool { return x.Local(addr) })
	}
	to := j.hosts[i]
	segment, routed := h.SegmentTo(addr)
	if !routed {
		return false, true
	}
	if to.On() && lossy(h, to, segment, class) {
		return false, false
	}
	state, steady := to.Serves(uint16(c.ConnectPort.V))
	if !to.On() || !h.Reaches(to.View, segment, class) || !to.Reaches(h.View, segment, class) {
		// Without a reply, the result depends on the director's ARP cache.
		return false, need != NeedsNoError && (steady || !to.On())
	}
	switch need {
	case NeedsHost:
		return true, true
	case NeedsNoError:
		return state != kernel.ServerRefuse, steady
	}
	return state == kernel.ServerUp || state == kernel.ServerHang && need == NeedsConnection, steady
}
