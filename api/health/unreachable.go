package health

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"quorate/api"
	"quorate/internal/rules/problem"
	"quorate/node"
)

// unreachable returns the problem of a member that does not answer.
func (s *Status) unreachable(r Report, reports []Report) Problem {
	name := r.Member.Name
	p := Problem{Verdict: Degraded, Code: problem.Unreachable, Subject: name, Director: name,
		Cause: Cause{Director: name, Peer: s.From}}
	p.Text, p.Todo = s.Silence(r, reports)
	switch {
	case r.Denied, r.Failure == problem.WrongKey, r.Failure == problem.Oversized, r.Failure == problem.NotUpgraded:
		p.Cause = Cause{} // it answers, but not as a member
	case r.displacer(reports) != "":
		p.Cause = Cause{} // it was not asked
	case r.Failure == problem.NotListening && len(ownedBy(r, reports)) == 0:
		p.Cause = problem.Because(name, problem.Stopped, problem.Killed, problem.WorkerDied)
		p.fix(name, "systemctl", "start", "clusterd")
	case r.Failure == problem.NotListening:
		p.Cause = problem.Because(name, problem.Stopped, problem.Killed, problem.WorkerDied, problem.Firewall)
	case r.Reached != "": // its adverts and ARP replies arrive
		p.Cause.Reasons = []problem.Reason{problem.Firewall, problem.Partition}
	case r.Echo == EchoAnswered: // a ping also passes a lossy link, or a partition that has just ended
		p.Cause.Reasons = []problem.Reason{problem.Stalled, problem.Firewall, problem.Partition}
	default:
		p.Cause.Reasons = []problem.Reason{problem.HostDown, problem.LinkDown, problem.Partition, problem.Stalled,
			problem.Firewall}
	}
	if cutOff := r.Shut(reports) && r.Reached == ""; cutOff && !s.alone(reports) && s.lossyEnd(r, reports) == "" {
		p.Verdict = Critical
	}
	return p
}

// Silence says why a member does not answer, as far as that is known here, and what to do. Only an
// owner sends adverts: of others nothing is heard anyhow.
func (s *Status) Silence(r Report, reports []Report) (text, todo string) {
	name, addr, host := r.Member.Name, r.Member.Address, api.HostOf(r.Member).String()
	failure := r.Failure
	switch failure {
	case problem.TimedOut:
		text = fmt.Sprintf("%s does not answer at %s", name, addr)
	case problem.NotListening:
		text = fmt.Sprintf("%s does not answer: nothing listens at %s", name, addr)
	default:
		err := strings.TrimLeft(strings.TrimPrefix(r.Err, name+" at "+addr), ": ")
		text = name + " does not answer: " + strings.TrimPrefix(err, "does not answer: ")
	}
	service := fmt.Sprintf("on %s: systemctl status clusterd", name)
	inbound := checkFirewall(name) + "; if no rule drops the traffic, check that host's cable and switch port"
	owned, cut := ownedBy(r, reports), accused(r, reports, node.EventVRRPUnheard)
	relieved, lossy := accused(r, reports, node.EventVRRPCutOff), s.lossyEnd(r, reports)
	heard := "; its host may be down"
	leads := slices.ContainsFunc(reports, func(own Report) bool { // s.Leader may be another member's view
		return own.Member.Name == s.From && own.Status != nil && s.Leader == name && own.Status.Store.Leader == r.Member.ID
	})
	if leads {
		heard = "; it was reachable a moment ago, so it is busy or has just failed"
	}
	if taken := takenFrom(r, reports); len(taken) > 0 {
		heard += fmt.Sprintf(". It was the previous owner of %s. If it is running but cut off, it may "+
			"still hold the VIPs",
			strings.Join(taken, ", "))
	}
	switch {
	case failure == problem.Oversized:
		return r.Err, api.Intruded(name)
	case r.displacer(reports) != "":
		return fmt.Sprintf("%s cannot be reached, because %s now has its address %s", name,
			r.displacer(reports), host), "on " + name + ": clusterctl status"
	case r.GivenUp != "":
		s.split = fmt.Sprintf("%s says: %s", name, r.GivenUp) // one word is no proof
		return s.split, api.JoinAnew(reports[slices.IndexFunc(reports,
			func(o Report) bool { return o.Member.Name == s.From })].Member, name, cmp.Or(r.JoinAs,
			s.From))
	case r.Denied:
		return fmt.Sprintf("%s rejects %s as a non-member", name, s.From), service
	case failure == problem.NotUpgraded:
		return name + " " + api.NotUpgraded + ", so it cannot talk to the upgraded directors",
			fmt.Sprintf("on %s: install this release, then systemctl restart clusterd", name)
	case failure == problem.WrongKey:
		replace := "run clusterctl member replace " + shellescape.Quote(name)
		if !s.canReplaceMembers() {
			replace = `follow "Rejoin a director" in docs/incidents.md`
		}
		if r.usesRevokedKey(reports) {
			return text, fmt.Sprintf("a host uses the former key of %[1]s. If %[1]s was restored from a copy "+
				"older than its rekey, its present key is gone: %[2]s. Otherwise that key was stolen",
				shellescape.Quote(name), replace)
		}
		return text, fmt.Sprintf("that host cannot prove that it is %[1]s. If %[1]s was reinstalled or "+
			"lost its state directory, its key is gone: %[3]s. Otherwise, "+
			"another host has taken its IP address. To find that host: ip neigh show %[2]v",
			shellescape.Quote(name), host, replace)
	case failure == problem.NoRouteHere:
		return text + fmt.Sprintf("; %s has no route to it", s.From),
			fmt.Sprintf("on %s, check the route and the addresses: ip route get %v; ip -br addr", s.From, host)
	case r.Next != "" && failure != problem.NotListening:
		return text + fmt.Sprintf(". It is being moved to the address %s, which is not configured on "+
				"its host yet", r.Next),
			fmt.Sprintf("on %s: add the new address to an interface, and check with ip -br addr", name)
	case lossy != "" && failure != problem.NotListening:
		return text + "; the link of " + lossy + " loses packets, which may be the only cause",
			"on " + name + ": clusterctl status"
	case len(cut) > 0:
		return text + fmt.Sprintf("; its adverts arrive on other network segments, but not on the one "+
				"used by %s", strings.Join(cut, ", ")),
			"on " + name + ": ip -br link; then check its cable, switch port and VLAN on that segment"
	case len(relieved) > 0:
		return text + fmt.Sprintf("; it sends adverts but appears to receive nothing, so other directors "+
			"have taken over %s", strings.Join(relieved, ", ")), inbound
	case len(owned) > 0:
		text += fmt.Sprintf("; it was last seen advertising as the owner of %s", strings.Join(owned, ", "))
		if failure == problem.NotListening {
			return text, fmt.Sprintf("on %s: journalctl -u clusterd; if clusterd is running, look for a "+
				"firewall rule that rejects TCP %s", name, addr)
		}
		if s.alone(reports) {
			return text, s.ownRemedy(reports)
		}
		if r.Reached != "" {
			// ARP and NDP replies can pass a firewall, so they do not show that IP traffic gets through.
			return text + fmt.Sprintf(". %[1]s cannot ping %[2]s, so clients may be affected too. %[2]s "+
					"still holds the VIP: %[3]s receives its adverts and its ARP or NDP replies", s.From, name, r.Reached),
				checkFirewall(s.From+" and on "+name) + ". Also check the switches between them. If " +
					"clients cannot reach the VIP, stop clusterd on " + name + ". Do not run clusterctl " +
					"failover, which could cause split brain"
		}
		if r.Shut(reports) {
			todo := inbound
			for _, vi := range slices.Backward(owned[:min(len(owned), 3)]) {
				if s.Quorum { // clients come first
					todo = fmt.Sprintf("clusterctl failover %s; ", shellescape.Quote(vi)) + todo
				}
			}
			return text + ". It does not answer pings. Either it has just failed, or its firewall drops " +
				"all incoming traffic and clients are cut off", todo
		}
		if r.Echo == EchoSilent {
			return text + fmt.Sprintf(". Its adverts arrive, but its cluster address %v does not answer "+
					"pings, so %s is cut off from the cluster network", host, name),
				"on " + name + ": ip -br link; then check its cable, switch port and VLAN. If they are " +
					"fine, " + checkFirewall(name)
		}
		return text, fmt.Sprintf("on %s, run clusterctl doctor to check for a closed port or a wrong MTU. "+
			"If it finds nothing, run journalctl -u clusterd", name)
	case failure == problem.NotListening:
		return text, "on " + name + ": systemctl start clusterd; if it was not stopped on purpose, run " +
			"systemctl status clusterd first"
	case failure == problem.NoHost:
		help := "clusterctl member replace --help"
		if !s.canReplaceMembers() {
			help = "clusterctl recover --help"
		}
		return text + heard,
			fmt.Sprintf("check that the host is powered on, is connected and still has the address %s, "+
				"then check the firewalls. If the host is permanently lost, see %s", host, help)
	}
	if r.Echo == EchoAnswered && leads { // its heartbeats arrive
		return text + ". Its host still responds to pings, and its cluster heartbeats arrived a moment " +
				"ago. So either clusterd is overloaded, or the network drops large packets",
			fmt.Sprintf("if this persists, check the MTU and the daemon on %s: clusterctl doctor; "+
				"systemctl status clusterd", name)
	} else if r.Echo == EchoAnswered {
		return text + "; its host answers pings, so clusterd is hung, or a firewall or a lossy link drops TCP " + addr,
			fmt.Sprintf("on %s: run clusterctl doctor; if it finds nothing and this lasts for a minute, run "+
				"systemctl restart clusterd", name)
	}
	return text + heard,
		fmt.Sprintf("ping %[1]s; if there is no reply, check that host's power, cable and firewall "+
			"(clusterctl doctor). If it replies, check that no firewall blocks TCP %[3]s. Then check the "+
			"daemon %[2]s",
			host, service, addr)
}

// usesRevokedKey reports whether another member refuses requests with a former key of this one.
func (r Report) usesRevokedKey(reports []Report) bool {
	return slices.ContainsFunc(reports, func(o Report) bool {
		return o.Status != nil && slices.ContainsFunc(o.Status.Conditions, func(c node.Condition) bool {
			return c.Kind == node.EventPortRekeyed && string(c.Case) == r.Member.Name
		})
	})
}

// checkFirewall is the remedy for a host that may drop all incoming traffic.
func checkFirewall(on string) string { return "check the firewall on " + on + ": clusterctl doctor" }

// Shut says whether an owner seems to get nothing of what is sent to it. Where it owns addresses on
// another network than that of the cluster, these were pinged as well.
func (r Report) Shut(reports []Report) bool {
	owned := ownedBy(r, reports)
	return r.Status == nil && r.Echo == EchoSilent && slices.ContainsFunc(reports, func(o Report) bool {
		return o.Status != nil && slices.ContainsFunc(o.Status.Instances, func(in node.InstanceStatus) bool {
			return slices.Contains(owned, in.Name) && r.Sends(in.Master) && (in.Master == api.HostOf(r.Member) ||
				slices.ContainsFunc(in.VIPs, func(v string) bool {
					a, _ := VIPAddr(v)
					return slices.Contains(o.Mute, a)
				}))
		})
	})
}

// Questions are what another member is to be asked about addresses that this one owns: who has them
// on its segment? A few are enough.
func (r Report) Questions(by Report) (list []node.PeerQuery) {
	for _, in := range by.Status.Instances {
		if in.State != "BACKUP" || !r.Sends(in.Master) || len(in.VIPs) == 0 {
			continue
		}
		if a, ok := VIPAddr(in.VIPs[0]); ok && len(list) < 4 {
			list = append(list, node.PeerQuery{Instance: in.Name, Owner: in.Master, Addr: a, Seek: true,
				Contact: r.Member.Name})
		}
	}
	return list
}

// Elsewhere are addresses, one of each instance, that a member owns on networks which it shares
// with the one that asks, if it answers nothing on that of the cluster.
func (r Report) Elsewhere(asking Report, reports []Report) (list []netip.Addr) {
	if r.Status != nil || r.Echo != EchoSilent || asking.Status == nil {
		return nil
	}
	owned := ownedBy(r, reports)
	for _, in := range asking.Status.Instances {
		if len(in.VIPs) > 0 && slices.Contains(owned, in.Name) && r.Sends(in.Master) &&
			in.Master != api.HostOf(r.Member) {
			if a, ok := VIPAddr(in.VIPs[0]); ok {
				list = append(list, a)
			}
		}
	}
	return list
}

// mergeUnreached tells of a member that reaches the others and is not reached by them: asked itself
// it would find nothing wrong.
func (s *Status) mergeUnreached(reports []Report) {
	for _, r := range reports {
		if r.Status == nil || r.Status.StoreError != "" {
			continue // already reported; a failed store neither accepts nor opens connections
		}
		var by []string
		for _, o := range reports {
			if o.Status != nil && o.Status.StoreError == "" &&
				slices.Contains(o.Status.Store.Unreached, r.Member.ID) {
				by = append(by, o.Member.Name)
			}
		}
		if len(by) > 0 {
			s.note(Degraded, problem.Unreached, r.Member.Name,
				fmt.Sprintf("%s: %s cannot reach this member at %s; pushes and queries may fail", r.Member.Name,
					strings.Join(by, ", "), r.Member.Address),
				fmt.Sprintf("on %s, run clusterctl doctor to check for a firewall rule or a duplicate IP "+
					"address. Also allow TCP %s on any firewall between the members",
					r.Member.Name, r.Member.Address)).of(r.Member.Name)
		}
	}
}

// ownedBy are the instances whose owner others hear at the address of a member.
func ownedBy(m Report, reports []Report) (names []string) {
	taken := map[string]bool{} // another member says that it is owner, which some have not heard yet
	for _, r := range reports {
		if r.Status != nil && r.Status.Electing() {
			for _, in := range r.Status.Instances {
				taken[in.Name] = taken[in.Name] || in.State == "MASTER"
			}
		}
	}
	for _, r := range reports {
		if r.Status == nil || !r.Status.Electing() {
			continue
		}
		for _, in := range r.Status.Instances {
			if in.State == "BACKUP" && m.Sends(in.Master) &&
				!taken[in.Name] && !slices.Contains(names, in.Name) {
				names = append(names, in.Name)
			}
		}
	}
	slices.Sort(names)
	return names
}

// takenFrom returns the instances that another director took over when the adverts of m stopped. It omits
// those with "takeover quorum", which m releases when its lease expires.
func takenFrom(m Report, reports []Report) (names []string) {
	for _, r := range reports {
		if r.Status == nil {
			continue
		}
		for _, in := range r.Status.Instances {
			if in.State == "MASTER" && in.Reason == "master-down" && !in.Leased && m.Sends(in.Facts.Peer) {
				names = append(names, in.Name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// accused are the instances where others find something wrong with a member: that it keeps them although
// it is not heard there, or that it is heard and gets nothing.
func accused(m Report, reports []Report, of node.EventKind) (names []string) {
	for _, r := range reports {
		if r.Status == nil {
			continue
		}
		for _, c := range r.Status.Conditions {
			peer, _ := netip.ParseAddr(c.Peer)
			if c.Kind == of && m.Sends(peer) && !slices.Contains(names, c.Subject) {
				names = append(names, c.Subject)
			}
		}
	}
	return names
}

// canReplaceMembers reports whether "member replace" can work, or only "recover".
func (s *Status) canReplaceMembers() bool { return s.Quorum || s.Etcd != "" }
