package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"quorate/api"
	"quorate/internal/rules/problem"
	"quorate/node"
)

// muteOf are the addresses of an instance that were pinged in vain.
func muteOf(cs []claim, reports []Report) (list []string) {
	for _, r := range reports {
		for _, a := range r.Mute {
			if slices.ContainsFunc(cs, func(c claim) bool {
				return slices.ContainsFunc(c.in.VIPs,
					func(v string) bool { x, _ := VIPAddr(v); return x == a })
			}) {
				list = append(list, a.String())
			}
		}
	}
	return list
}

// stranger is all that is known of an owner that is no member.
func stranger(l VIPLine, cs []claim) string {
	for _, c := range cs {
		for _, h := range c.by.Status.Heard {
			if h.Address.String() == l.Heard && h.VRID == l.VRID {
				return fmt.Sprintf("%s (%s, priority %d)", l.Heard, h.MAC, h.Priority)
			}
		}
	}
	return l.Heard
}

// judgeHeard reports an owner that is not a member, or that a recovery has dropped.
func (s *Status) judgeHeard(l VIPLine, cs []claim, silent int, reports []Report) {
	if m, by := givenUpAt(l.Heard, reports); by != nil && !l.Peer { // a peer has returned to keepalived
		s.note(Degraded, problem.ForeignOwner, l.Instance,
			fmt.Sprintf("%s: owned by %s, which was removed by clusterctl recover but still runs its old "+
				"configuration", l.Instance, api.Former(m)),
			"if that host has returned to keepalived, add this to the configuration: cluster { peer "+l.Heard+
				" }. Otherwise, "+api.JoinAnew(m, s.From, by.NameFor(m, func(name string) bool {
				return slices.ContainsFunc(reports,
					func(r Report) bool { return r.Member.Name == name })
			})))
		return
	}
	mute := muteOf(cs, reports)
	switch {
	case s.Standalone != "": // any router of the group may own it, and may drop pings (no_accept)
	case len(mute) > 0 && l.Peer:
		s.note(Critical, problem.ForeignOwner, l.Instance, fmt.Sprintf("%s: peer %s owns %s, but pings to the VIP get no reply",
			l.Instance, stranger(l, cs), strings.Join(mute, ", ")),
			"check "+l.Heard+"; to let a member take over, stop VRRP on that host")
	case len(mute) > 0:
		s.note(Critical, problem.ForeignOwner, l.Instance,
			fmt.Sprintf("%s: %s claims %s, but pings to the VIP get no reply. No director can take over "+
				"while that host sends adverts", l.Instance, stranger(l, cs), strings.Join(mute, ", ")),
			"find the host by its MAC address and stop VRRP there; if it uses your auth_pass, push a new "+
				"password")
	case !l.Peer: // else it may be owner as a member may
		s.note(Degraded, problem.ForeignOwner, l.Instance,
			fmt.Sprintf("%s: owned by %s, which %s", l.Instance, stranger(l, cs),
				map[bool]string{true: "is not a cluster member",
					false: "is not a reachable member"}[silent == 0]),
			fmt.Sprintf("if this persists, identify that router. If it is unrelated to this cluster, stop "+
				"VRRP on it or move it off VRID %d; %sif the router is meant to share the VIP, add this "+
				"to the configuration: cluster { peer %s }", l.VRID, node.IfRemovedDirector, l.Heard))
	}
}

// judgeOwner tells when an instance does not have exactly one owner.
func (s *Status) judgeOwner(l VIPLine, cs []claim, silent int, reports []Report) {
	switch {
	case len(l.Owners) > 1:
		owners := slices.DeleteFunc(slices.Clone(cs),
			func(c claim) bool { return !slices.Contains(l.Owners, c.node) })
		why, todo := twoOwners(owners[0], owners[1])
		s.note(Critical, problem.TwoOwners, l.Instance, fmt.Sprintf("%s: TWO OWNERS %s; %s", l.Instance,
			strings.Join(l.Owners, " + "), why), todo)
	case len(l.Owners) == 1:
	case l.Beside != "":
		text := fmt.Sprintf("%s: owned by %s, not by clusterd", l.Instance, l.Beside)
		if slices.ContainsFunc(cs, func(c claim) bool { return c.live && c.in.State != "FAULT" }) {
			text = fmt.Sprintf("%s: owned by %s; clusterd takes over in a few seconds", l.Instance, l.Beside)
		}
		s.note(Degraded, problem.ForeignOwner, l.Instance, text,
			"do not stop "+l.Beside+" until clusterd owns the VIP; to check: clusterctl status")
	case l.Heard != "" && l.Owner != "":
		if !slices.ContainsFunc(cs, func(c claim) bool { return c.node == l.Owner }) {
			return // it does not answer, which was said with what it owns
		}
		s.note(Degraded, problem.Unconfirmed, l.Instance,
			fmt.Sprintf("%s: %s appears to be the owner because it sent the latest adverts, but its "+
				"clusterd has not confirmed this",
				l.Instance, l.Owner), "on "+l.Owner+": journalctl -u clusterd")
	case l.denies != "":
		s.note(Degraded, problem.Unconfirmed, l.Instance,
			fmt.Sprintf("%s: %s sent adverts, but its clusterd reports that it is not MASTER. It may have "+
				"just released the VIP, or another VRRP daemon may be running there",
				l.Instance, l.denies), "if this persists, look for the other daemon on "+l.denies+": ss -wlp")
	case l.Heard != "":
		s.judgeHeard(l, cs, silent, reports)
	case s.unleased != nil && s.ownFault(reports) == "" && slices.ContainsFunc(cs, claim.leased):
		s.note(Critical, problem.NoOwner, l.Instance,
			fmt.Sprintf(`%s: NO OWNER among the reachable members. The setting "takeover quorum" requires `+
				`cluster quorum, which is lost: %s`, l.Instance, s.unleased.Text), s.unleased.Todo)
	case leaver(l, cs) != nil:
		who := leaver(l, cs)
		s.note(Degraded, problem.Moving, l.Instance,
			fmt.Sprintf("%s: %s released the VIP (%s); another director is taking over", l.Instance, who.node,
				cmp.Or(who.in.Detail, who.in.Reason)),
			"the takeover completes within a second; to see its cause afterwards: clusterctl why "+
				shellescape.Quote(l.Instance)).fix("", "clusterctl", "why", l.Instance)
	case silent > 0 && s.ownFault(reports) != "":
		// It sees nobody because of that: the others have most likely taken over.
		s.note(Degraded, problem.Unconfirmed, l.Instance, fmt.Sprintf("%s: %s cannot determine the owner (%s)", l.Instance, s.From,
			s.ownFault(reports)), s.ownRemedy(reports))
	case s.Standalone != "" && l.Unseen: // judgeCandidate reports the fault
	case l.Unseen:
		who := unseenPrimary(cs, reports)
		s.note(Degraded, problem.Unconfirmed, l.Instance, fmt.Sprintf("%s: the latest adverts came from %s, which "+
			"cannot be asked whether it still holds the VIP. The other directors stand by", l.Instance, who),
			"check clusterd on "+who).Cause.Director = who
	case !slices.ContainsFunc(cs, func(c claim) bool { return !c.standsBy() }):
		s.onlyStandbys(l, cs, silent > 0)
	default:
		s.noOwner(l, cs, silent > 0)
	}
	for _, c := range cs {
		s.checkCandidate(l, c, cs)
	}
}

// noOwner reports an instance that no director owns. partial says that some directors do not answer.
func (s *Status) noOwner(l VIPLine, cs []claim, partial bool) {
	cs = slices.DeleteFunc(slices.Clone(cs), claim.standsBy) // no repair would make them the owner
	unfit := slices.DeleteFunc(slices.Clone(cs), func(c claim) bool { return !c.live || c.in.State != "FAULT" })
	text := l.Instance + ": NO OWNER"
	switch {
	case partial:
		text += " among the reachable members"
	case s.Standalone != "" && len(unfit) > 0:
		text += " as seen from this host"
	}
	p := s.note(Critical, problem.NoOwner, l.Instance, text+faults(unfit), "")
	switch {
	case len(unfit) == len(cs):
		s.blame(p, unfit[0], cs)
		if len(unfit) > 1 && p.Cause.Generation == 0 {
			p.Todo = "one director is enough: " + p.Todo
		}
		if partial {
			p.Todo = "bring back the unreachable members, or " + p.Todo
		}
	case partial:
		p.Todo = "check the unreachable members"
	default:
		p.fix("", "clusterctl", "why", l.Instance).Todo = "an election takes a few seconds; if this persists: " +
			"clusterctl why " + shellescape.Quote(l.Instance)
	}
}

// faults says why directors are in FAULT, as the end of a sentence.
func faults(unfit []claim) (why string) {
	var reasons []string
	with := map[string][]string{} // directors, by reason
	for _, c := range unfit {
		reason := cmp.Or(c.in.Detail, c.in.Reason)
		if with[reason] = append(with[reason], c.node); len(with[reason]) == 1 {
			reasons = append(reasons, reason)
		}
	}
	for i, reason := range reasons {
		why += map[bool]string{true: ": the instance is in FAULT", false: " and"}[i == 0] +
			fmt.Sprintf(" on %s (%s)", strings.Join(with[reason], ", "), reason)
	}
	return why
}

// hears says whether an owner hears the adverts of another one; known: whether that can be told.
// The monitor repeats what it hears, so that a row which is older than both, or than that, is of
// the past.
func hears(r Report, in node.InstanceStatus, other Report,
	there node.InstanceStatus) (yes, known bool) {
	if !there.Master.IsValid() || there.Master == in.Master {
		return false, false
	}
	both := there.Since.Add(r.Ahead - other.Ahead) // by its clock
	if in.Since.After(both) {
		both = in.Since
	}
	for _, h := range r.Status.Heard {
		if h.Address == there.Master && h.VRID == in.VRID && h.Interface == in.Interface {
			yes = yes || h.Last.After(both.Add(-releaseSpan)) &&
				r.Status.Time.Sub(h.Last) < node.HeardEvery*3/2
		}
	}
	return yes, true
}

// twoOwners tells what two owners hear of each other, and where to look.
func twoOwners(a, b claim) (text, todo string) {
	ab, known := hears(a.by, a.in, b.by, b.in) // a hears b
	ba, too := hears(b.by, b.in, a.by, a.in)
	if !known || !too {
		return "they can reach each other over TCP, but VRRP adverts are not getting through",
			"check firewalls (IP protocol 112, 224.0.0.18), IGMP snooping and VLANs between them; auth_pass and virtual_router_id must agree"
	}
	if ab && !ba {
		a, b = b, a
	}
	switch {
	case ab && ba:
		return "the adverts reach both hosts, but neither has yielded",
			"wait a moment for the election. If both stay MASTER, check each host's firewall, and look " +
				"for rejected adverts with clusterctl vrid list"
	case ab || ba:
		return fmt.Sprintf("%s receives adverts from %s, but %s receives none from %s", b.node, a.node, a.node, b.node),
			fmt.Sprintf("check the path from %s to %s: firewalls (IP protocol 112, 224.0.0.18), IGMP "+
				"snooping, VLANs and cables", b.node, a.node)
	}
	return "neither receives the other's adverts",
		"check firewalls (IP protocol 112, 224.0.0.18), IGMP snooping and VLANs between them"
}
