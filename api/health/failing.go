package health

import (
	"cmp"
	"fmt"
	"slices"

	"al.essio.dev/pkg/shellescape"

	"quorate/api"
	"quorate/internal/rules/fitness"
	"quorate/internal/rules/forecast"
	"quorate/internal/rules/problem"
	"quorate/node"
)

// maxFailovers limits the commands that one problem recommends.
const maxFailovers = 3

// hasBadLink reports whether a director has found a fault on the path to its gateway. It is then no witness against others.
func (r Report) hasBadLink() bool {
	return slices.ContainsFunc(r.Status.Conditions,
		func(c node.Condition) bool { return c.Kind == node.EventPathFinding && fitness.OfLink(string(c.Case)) })
}

// repairLoss replaces the remedies for symptoms of packet loss. Those would stop or restart sound daemons.
const repairLoss = "repair the packet loss first"

// reportsLoss reports whether a director has answered, and has found or suspects packet loss. The symptoms come
// before the finding, and their usual remedies would do harm.
func (r Report) reportsLoss() bool {
	if r.Status == nil {
		return false
	}
	found := func(c node.Condition) bool { return c.Kind == node.EventPathFinding && c.Case == fitness.Loss }
	suspected := func(in node.InstanceStatus) bool { return fitness.MayLosePackets(in.Fitness) }
	return slices.ContainsFunc(r.Status.Conditions, found) || slices.ContainsFunc(r.Status.Instances, suspected)
}

// losesPackets reports whether a member's silence can be due to the packet loss that it has announced.
func (r Report) losesPackets() bool {
	return r.Loss != nil && !r.Denied && r.Failure != problem.NotListening
}

// lossyEnd returns the member whose packet loss can explain the silence of r, or "".
func (s *Status) lossyEnd(r Report, reports []Report) string {
	if r.losesPackets() {
		return r.Member.Name
	}
	for _, own := range reports {
		if own.Member.Name == s.From && own.reportsLoss() {
			return s.From
		}
	}
	return ""
}

// lossExplainsSilence reports whether packet loss can be the reason for each report that is missing.
func (s *Status) lossExplainsSilence(reports []Report) bool {
	return !slices.ContainsFunc(reports, func(r Report) bool {
		return r.Status == nil && (r.Failure == problem.NotListening || s.lossyEnd(r, reports) == "")
	})
}

// probesFail reports whether a director with a sound link reports failed probes of a service.
func probesFail(reports []Report, service string) bool {
	return slices.ContainsFunc(reports, func(r Report) bool {
		return r.Status != nil && !r.hasBadLink() && slices.ContainsFunc(r.Status.Conditions, func(c node.Condition) bool {
			return c.Kind == node.EventPathProbe && c.Subject == service && c.Case != fitness.ClientsConnect
		})
	})
}

// clientsConnect reports whether the owner of a service has seen real clients, although probes fail.
func clientsConnect(reports []Report, service string) bool {
	return slices.ContainsFunc(reports, func(r Report) bool {
		return r.Status != nil && slices.ContainsFunc(r.Status.Conditions,
			func(c node.Condition) bool { return c.Case == fitness.ClientsConnect && c.Subject == service })
	})
}

// isOwnLoss reports whether a problem is packet loss on the link of the director that was asked.
func (s *Status) isOwnLoss(p Problem) bool {
	return p.Kind == node.EventPathFinding && p.Case == fitness.Loss && p.Concerns(s.From)
}

// consequencesOf returns the codes that a problem can explain. A director that loses packets misses the answers of
// healthy ones, and must not blame them.
func (s *Status) consequencesOf(p Problem) []Code {
	codes := problem.Lookup(p.Code).Explains
	if s.isOwnLoss(p) {
		return slices.Concat(codes, []Code{problem.Unreachable, problem.Unreached, problem.NoQuorum,
			Code(node.EventVRRPDeaf), Code(node.EventVRRPClaimed)})
	}
	if p.Kind == node.EventPathFinding && p.Case == fitness.Loss {
		return slices.Concat(codes, []Code{problem.Unreachable})
	}
	return codes
}

// noteHealing reports an automatic failover. A return to the old owner lasts only seconds, and gets no problem.
func (s *Status) noteHealing(o node.VIPOrder, instance string) {
	if !o.Until.IsZero() {
		return
	}
	undo := "clusterctl failover --undo " + shellescape.Quote(instance)
	todo := "repair " + o.Replaces + "; the override ends once it has been fit for a minute. To end it now: " + undo
	if (fitness.Test{Finding: o.Finding}).Service().IsValid() { // the old owner may see nothing wrong
		todo = "on " + o.Replaces + ", check the service's program, the firewall and the switch port. Once it is repaired: " + undo
	}
	s.note(Degraded, Code(node.EventVRRPHealing), instance, instance+": "+o.String()+", since "+api.Day(o.Time), todo).
		as("moved").of(o.Replaces)
}

// mergeFailingOwners makes a host check critical if it fails on an owner while a backup that passes it could serve.
// It must follow markUnfit.
func (s *Status) mergeFailingOwners(reports []Report) {
	instances := map[[2]string]*node.InstanceStatus{} // by director and name
	for _, r := range reports {
		if r.Status == nil {
			continue
		}
		for k, in := range r.Status.Instances {
			instances[[2]string{r.Member.Name, in.Name}] = &r.Status.Instances[k]
		}
	}
	leased := slices.ContainsFunc(reports, Report.leased) // without quorum, a drained owner would have no successor
	for k := range s.Problems {
		p := &s.Problems[k]
		if p.Kind != node.EventPathFinding {
			continue
		}
		fails := func(director, instance string) bool {
			in := instances[[2]string{director, instance}]
			if in == nil || in.Fitness == nil {
				return true
			}
			suspected := p.Case != "" && in.Fitness.Suspect == p.Case // a shared fault is not confirmed everywhere at once
			return suspected || slices.Contains(in.Fitness.Host.List, p.Case)
		}
		moved := map[string]bool{} // instances and sync groups
		for _, l := range s.VIPs {
			owned := instances[[2]string{l.Owner, l.Instance}]
			if owned == nil || owned.Fitness == nil || !slices.Contains(p.On, l.Owner) || !fails(l.Owner, l.Instance) {
				continue
			}
			at := slices.IndexFunc(l.Next, func(c Candidate) bool {
				return c.State == "BACKUP" && c.Fitness.Verdict == fitness.Fit && c.Unfit == "" && !fails(c.Node, l.Instance)
			})
			if at >= 0 || p.Case == fitness.NoRoute { // without a route, there is no doubt that clients fail
				p.Verdict = Critical
			}
			if at < 0 {
				continue
			}
			to := instances[[2]string{l.Next[at].Node, l.Instance}]
			movable := forecast.Yields(*owned) && (to.Order == nil || !to.Order.Drains())
			if !s.Quorum { // the fault itself can cost a pair its quorum
				if movable && !leased && len(p.Remedies) == 0 {
					p.fix(l.Owner, "clusterctl", "drain", l.Owner, "--local")
				}
				continue
			}
			if unit := cmp.Or(owned.Group, l.Instance); movable && !moved[unit] && len(moved) < maxFailovers {
				moved[unit] = true
				p.fix("", "clusterctl", "failover", l.Instance, "--to", l.Next[at].Node)
			}
		}
		quorumMayEnd := p.Case == fitness.Loss && len(p.On) == 1
		if quorumMayEnd && len(moved) > 0 && !leased {
			p.Todo += fmt.Sprintf(". If the failover finds no quorum, run on %s: clusterctl drain %s --local", p.On[0],
				shellescape.Quote(p.On[0]))
		}
		for _, r := range slices.Backward(p.Remedies) { // clients come first
			p.Todo = fmt.Sprintf("%s; then %s", shellescape.QuoteCommand(r.Command), p.Todo)
			if r.On != "" {
				p.Todo = "on " + r.On + ": " + p.Todo
			}
		}
	}
}
