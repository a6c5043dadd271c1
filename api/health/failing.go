package health

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"al.essio.dev/pkg/shellescape"

	"quorate/api"
	"quorate/internal/rules/fitness"
	"quorate/internal/rules/forecast"
	"quorate/internal/rules/problem"
	"quorate/internal/rules/serving"
	"quorate/node"
	"quorate/vrrp"
)

// maxFailovers limits the commands that one problem recommends.
const maxFailovers = 3

// hasBadLink reports whether a director has found a fault on the path to its gateway. It is then no witness against others.
func (r Report) hasBadLink() bool {
	return slices.ContainsFunc(r.Status.Conditions, serving.IsLinkFault)
}

// repairLoss replaces the remedies for symptoms of packet loss. Those would stop or restart sound daemons.
const repairLoss = "repair the packet loss first"

// reportsLoss reports whether a director has answered, and has found or suspects packet loss. The symptoms come
// before the finding, and their usual remedies would do harm.
func (r Report) reportsLoss() bool {
	if r.Status == nil {
		return false
	}
	suspected := func(in node.InstanceStatus) bool { return fitness.MayLosePackets(in.Fitness) }
	return slices.ContainsFunc(r.Status.Conditions, serving.IsLoss) || slices.ContainsFunc(r.Status.Instances, suspected)
}

// dropsLarge reports whether a director has answered, and its clients fail because of the MTU.
func (r Report) dropsLarge() bool {
	return r.Status != nil && slices.ContainsFunc(r.Status.Conditions, func(c node.Condition) bool {
		return serving.IsProven(c) && c.Case == fitness.MTU
	})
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
		if own.Member.Name == s.From && (own.reportsLoss() || own.dropsLarge()) {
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

// blockedFrom returns the owner of a service if a firewall between the directors can explain why the probes of r
// fail, or "". An owner that does not answer pings either may well be cut off from clients too.
func (r Report) blockedFrom(service string, reports []Report) string {
	at := slices.IndexFunc(r.Status.Probes, func(p fitness.Probe) bool { return p.Service.String() == service })
	if at < 0 {
		return ""
	}
	probe := r.Status.Probes[at]
	for _, in := range r.Status.Instances {
		if !slices.Contains(in.VIPs, probe.Service.Addr().String()) {
			continue
		}
		for _, owner := range reports {
			if owner.Sends(in.Master) && serving.MayBeBlocked(probe, owner.Status == nil && owner.Echo != EchoSilent) {
				return owner.Member.Name
			}
		}
	}
	return ""
}

// clientsOf returns how the owner of a service sees its real clients, or "".
func clientsOf(reports []Report, service string) (state fitness.ClientState) {
	addr, _ := netip.ParseAddrPort(service)
	for _, r := range reports {
		if r.Status != nil {
			state = cmp.Or(state, serving.Owner{Probes: r.Status.Probes, Conditions: r.Status.Conditions}.Clients(addr))
		}
	}
	return state
}

// isLoss reports whether a problem is packet loss on a director's link.
func (p Problem) isLoss() bool {
	return serving.IsLoss(node.Condition{Kind: p.Kind, Case: vrrp.Case(p.Case), Remark: p.Verdict == Healthy})
}

// isOwnLoss reports whether a problem is packet loss on the link of the director that was asked.
func (s *Status) isOwnLoss(p Problem) bool {
	return p.isLoss() && p.Concerns(s.From)
}

// isFullTable reports whether a problem is a full conntrack table.
func (p Problem) isFullTable() bool {
	return p.Kind == node.EventPathFinding && p.Case == fitness.FullTable
}

// followsFullTable reports whether a problem can be an effect of a full table on the same directors. The
// table drops pings and adverts like any other new flow, but it removes no route and closes no port.
func (p Problem) followsFullTable(table Problem) bool {
	lostPings := p.Case == fitness.Gateway || p.Case == fitness.Loss || p.Case == fitness.MTU
	hasOthers := slices.ContainsFunc(p.On, func(name string) bool { return !table.Concerns(name) })
	return len(p.On) > 0 && !hasOthers && (p.Kind != node.EventPathFinding || lostPings)
}

// consequencesOf returns the codes that a problem can explain. A director that loses packets misses the answers of
// healthy ones, and must not blame them.
func (s *Status) consequencesOf(p Problem) []Code {
	codes := problem.Lookup(p.Code).Explains
	if p.isFullTable() {
		return slices.Concat(codes, []Code{Code(node.EventPathFinding), Code(node.EventVRRPFiltered),
			Code(node.EventVRRPMute), Code(node.EventVRRPDeaf)})
	}
	if s.isOwnLoss(p) {
		return slices.Concat(codes, []Code{problem.Unreachable, problem.Unreached, problem.NoQuorum,
			Code(node.EventVRRPDeaf), Code(node.EventVRRPClaimed)})
	}
	if p.isLoss() || p.Kind == node.EventPathFinding && p.Case == fitness.MTU && p.Verdict == Critical {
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
		todo = "check " + o.Replaces + "'s service program, firewall and switch port. Once it is repaired: " + undo
	}
	s.note(Degraded, Code(node.EventVRRPHealing), instance, instance+": "+o.String()+", since "+api.Day(o.Time), todo).
		as("moved").of(o.Replaces)
}

func hasProvenFinding(reports []Report, director, name string) bool {
	return slices.ContainsFunc(reports, func(r Report) bool {
		proves := func(c node.Condition) bool { return serving.IsProven(c) && string(c.Case) == name }
		return r.Member.Name == director && r.Status != nil && slices.ContainsFunc(r.Status.Conditions, proves)
	})
}

// isAlone reports whether only one member has answered.
func isAlone(reports []Report) bool {
	return len(slices.DeleteFunc(slices.Clone(reports), func(r Report) bool { return r.Status == nil })) == 1
}

// wasUndone reports whether an automatic failover has lately been tried in vain. Of a sync group, it takes the first
// instance.
func wasUndone(reports []Report, instance string) bool {
	isReturn := func(c node.Condition) bool {
		return c.Kind == node.EventVRRPHealing && c.Case == fitness.Returned && c.Subject == instance
	}
	return slices.ContainsFunc(reports, func(r Report) bool {
		return r.Status != nil && slices.ContainsFunc(r.Status.Conditions, isReturn)
	})
}

// mergeFailingOwners recommends a failover for a finding of an owner, if a backup without it could serve. The owner
// has made the finding critical if it sees clients fail. One that stands for unseen clients becomes critical here.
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
	directors := directorsOf(reports)
	leased := slices.ContainsFunc(reports, Report.leased) // without quorum, a drained owner would have no successor
	for k := range s.Problems {
		p := &s.Problems[k]
		if p.Kind != node.EventPathFinding || p.Verdict == Healthy {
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
			if p.Case == fitness.Clients && !s.servedBy(p.Subject, l.Instance) {
				continue
			}
			line := slices.DeleteFunc(l.successors(directors), func(c forecast.Successor) bool {
				return c.Fitness.Verdict != fitness.Fit || fails(c.Name, l.Instance)
			})
			to, found := forecast.Spare(line)
			proven := hasProvenFinding(reports, l.Owner, p.Case)
			contrast := slices.ContainsFunc(line, func(c forecast.Successor) bool {
				return c.Bar == forecast.Drained || !c.Bar.IsFinal()
			})
			if proven && (contrast || p.Case == fitness.NoRoute) { // without a route, there is no doubt
				p.Verdict = Critical
			}
			movable := forecast.Yields(*owned)
			hidesBackups := len(reports) > 1 && isAlone(reports)
			if !s.Quorum || hidesBackups { // the fault itself can cause either
				mayHelp := found || hidesBackups && proven && p.Verdict == Critical
				if mayHelp && movable && !leased && len(p.Remedies) == 0 {
					p.fix(l.Owner, "clusterctl", "drain", l.Owner, "--local")
				}
				continue
			}
			if !found || p.Case == fitness.Clients && wasUndone(reports, directors[l.Owner].Group(*owned)[0].Name) {
				continue
			}
			if unit := cmp.Or(owned.Group, l.Instance); movable && !moved[unit] && len(moved) < maxFailovers {
				moved[unit] = true
				p.fix("", "clusterctl", "failover", l.Instance, "--to", to.Name)
			}
		}
		quorumMayEnd := p.isLoss() && len(p.On) == 1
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
