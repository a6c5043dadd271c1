package health

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"quorate/api"
	"quorate/internal/rules/problem"
	"quorate/node"
)

// mergeShut tells the same of the member that was asked: it cannot know whether the others are
// dead, or whether it is deaf itself.
func (s *Status) mergeShut(reports []Report) {
	if !s.alone(reports) || s.lossExplainsSilence(reports) {
		return
	}
	var owns []string
	v, nor, reachesNobody := Degraded, "", false
	for _, r := range reports {
		if r.Member.Name == s.From && r.Status != nil && r.Status.Electing() {
			for _, in := range r.Status.Instances {
				if in.State == "MASTER" {
					owns = append(owns, in.Name)
				}
			}
			reachesNobody = slices.ContainsFunc(r.Status.Conditions,
				func(c node.Condition) bool { return c.Kind == node.EventVRRPIsolated })
			if c := r.Status.Counts; c.Here.Dead+c.Anywhere.Dead > 0 &&
				c.Here.Dead+c.Anywhere.Dead == c.Here.Services+c.Anywhere.Services {
				v, nor = Critical, ", and neither does any real server"
			}
		}
	}
	if fault := s.ownFault(reports); fault != "" && len(owns) > 0 {
		s.note(Critical, problem.Isolated, s.From,
			fmt.Sprintf("%s. %s probably has a network or firewall fault, so clients may not reach the "+
				"VIPs of %s",
				fault, s.From, strings.Join(owns, ", ")), s.ownRemedy(reports))
	} else if len(owns) > 0 && reachesNobody {
		s.note(v, problem.Isolated, s.From,
			fmt.Sprintf("%s: no other member answers, and no host on the network of %s. Either they are all "+
				"down, or the switch port of %[1]s is blocked", s.From, strings.Join(owns, ", ")),
			"check the VLAN and the spanning tree state of the switch port of "+s.From)
	} else if len(owns) > 0 {
		s.note(v, problem.Isolated, s.From, fmt.Sprintf("%s: no other member answers requests or pings%s. Either they are "+
			"all down, or the firewall on %s drops all incoming traffic. If the firewall is the cause, "+
			"clients cannot reach the VIPs of %s", s.From, nor, s.From, strings.Join(owns, ", ")),
			fmt.Sprintf("ping %s from a client; if there is no reply, %s",
				api.HostOf(reports[slices.IndexFunc(reports,
					func(r Report) bool { return r.Member.Name == s.From })].Member), checkFirewall(s.From)))
	}
}

// ownFault is what is wrong with the network of the member that asked, if none of the others
// answers it.
func (s *Status) ownFault(reports []Report) string {
	var link, way string
	for _, r := range reports {
		if r.Member.Name != s.From {
			if r.Status != nil {
				return ""
			}
			if r.Failure == problem.NoRouteHere {
				way = fmt.Sprintf("%s has no route to %s", s.From, api.HostOf(r.Member))
			}
			continue
		}
		if r.Status == nil {
			continue
		}
		for _, in := range r.Status.Instances {
			if in.State == "FAULT" && (in.Reason == "interface-down" || in.Reason == "no-address") {
				link = s.From + ": " + in.Detail
			}
		}
	}
	if len(reports) < 2 {
		return "" // there are no others
	}
	if seen := s.seen(reports); link == "" && way == "" && len(seen) > 0 && s.alone(reports) {
		return fmt.Sprintf("%s receives traffic from %s, but no member answers its pings or status requests",
			s.From, strings.Join(seen, ", "))
	}
	return cmp.Or(link, way)
}

// ownRemedy is where to look then.
func (s *Status) ownRemedy(reports []Report) string {
	if s.alone(reports) && len(s.seen(reports)) > 0 {
		return checkFirewall(s.From) + "; if no rule drops the traffic, run ip -br link and check the " +
			"switch port"
	}
	return fmt.Sprintf("on %s: ip -br link; ip -br addr", s.From)
}

// alone says whether nothing that was sent to the member that asked has come in: it is the first
// suspect then, and knows nothing of the others. One that another host answers is not cut off.
func (s *Status) alone(reports []Report) bool {
	self := slices.IndexFunc(reports, func(r Report) bool { return r.Member.Name == s.From })
	if self < 0 || len(reports) < 2 || reports[self].hasMoved() { // the others may have moved too
		return false
	}
	return !reports[self].Met.IsValid() && !slices.ContainsFunc(reports, func(r Report) bool {
		return r.Member.Name != s.From && (r.Status != nil || r.Denied || r.Echo != EchoSilent ||
			slices.ContainsFunc(r.Elsewhere(reports[self], reports),
				func(a netip.Addr) bool { return !slices.Contains(reports[self].Mute, a) }))
	})
}

// shutOff says whether all others live, and none of them answers the member that asked: then its own
// port is the first suspect, and not theirs.
func (s *Status) shutOff(reports []Report) bool {
	return len(reports) > 2 && !slices.ContainsFunc(reports, func(r Report) bool {
		return r.Member.Name != s.From && (r.Status != nil || r.Denied || r.Failure == problem.NotListening ||
			r.Echo != EchoAnswered && len(ownedBy(r, reports)) == 0)
	})
}

// seen are the other members that live by what the asking one sees on the network.
func (s *Status) seen(reports []Report) (names []string) {
	at := slices.IndexFunc(reports,
		func(r Report) bool { return r.Member.Name == s.From && r.Status != nil })
	if at < 0 {
		return nil
	}
	known, _ := hosts(reports)
	for _, r := range reports {
		if r.Member.Name != s.From && (len(ownedBy(r, reports)) > 0 ||
			slices.ContainsFunc(reports[at].Status.Conditions, func(c node.Condition) bool {
				return (c.Kind == node.EventVRRPFiltered || c.Kind == node.EventVRRPClaimed) &&
					cmp.Or(known[c.Peer], known[c.MAC]) == r.Member.Name
			})) {
			names = append(names, r.Member.Name)
		}
	}
	return names
}
