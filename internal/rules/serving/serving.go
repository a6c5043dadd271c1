package serving

import (
	"net/netip"
	"slices"

	"quorate/internal/rules/fitness"
	"quorate/node"
)

// Owner is what the owner of a VIP reports.
type Owner struct {
	Probes     []fitness.Probe
	Conditions []node.Condition
}

// Clients returns how the real clients of a service fare.
func (o Owner) Clients(service netip.AddrPort) fitness.ClientState {
	for _, p := range o.Probes {
		if p.Service == service && p.Clients != "" {
			return p.Clients
		}
	}
	remarked := slices.ContainsFunc(o.Conditions, func(c node.Condition) bool {
		return c.Case == fitness.ClientsConnect && c.Subject == service.String()
	})
	if remarked { // release 0.10 reports nothing else
		return fitness.ClientsServed
	}
	return ""
}

// Verdict says whether a service works. Its clients decide. If none is seen, the best of the backups' probes
// stands for them. The result is empty if there is no evidence.
func Verdict(clients fitness.ClientState, probes ...fitness.ProbeResult) fitness.ProbeResult {
	rank := []fitness.ProbeResult{"", fitness.Failed, fitness.Down, fitness.Pending, fitness.Passed}
	best := 0
	for _, p := range probes {
		best = max(best, slices.Index(rank, p))
	}
	switch {
	case clients == fitness.ClientsServed:
		return fitness.Passed
	case clients == fitness.ClientsFailing:
		return fitness.Down
	case clients == fitness.ClientsInDoubt: // the next windows will tell
		return fitness.Pending
	}
	return rank[best]
}

// MayBeBlocked reports whether a failed probe says nothing about clients. If the owner does not answer on its cluster
// port either, a firewall between the directors explains both. A refusal still comes from the owner.
func MayBeBlocked(p fitness.Probe, silentOwner bool) bool { return silentOwner && p.Unanswered }

// IsLinkFault reports whether a condition is a fault between a director and its gateway. A note is none.
func IsLinkFault(c node.Condition) bool {
	return c.Kind == node.EventPathFinding && !c.Remark && fitness.OfLink(string(c.Case))
}

// IsLoss reports whether a condition says that a director's link loses packets.
func IsLoss(c node.Condition) bool { return IsLinkFault(c) && c.Case == fitness.Loss }

// IsProven reports whether a finding rests on failed clients, or on a check that stands for them. Only such a
// finding has the time of its last confirmation.
func IsProven(c node.Condition) bool { return c.Kind == node.EventPathFinding && !c.Last.IsZero() }
