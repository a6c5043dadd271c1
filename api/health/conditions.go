package health

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"quorate/api"
	"quorate/internal/rules/fitness"
	"quorate/internal/rules/problem"
	"quorate/internal/rules/serving"
	"quorate/node"
)

// elsewhere are conditions whose remedy is on another host than the directors that notice them.
var elsewhere = []node.EventKind{node.EventVRRPClaimed, node.EventVRRPConflict, node.EventVRRPDuplicate,
	node.EventLinkLoss, node.EventVRRPLooped, node.EventVRRPMoved, node.EventVRRPUnheard, node.EventVRRPWaits,
	node.EventPortRemoved, node.EventPortRekeyed, node.EventPortImpostor, node.EventPortUnknown,
	node.EventPortStranger,
	node.EventPortFlood, node.EventCheckRestless, node.EventCheckFlapping, node.EventClusterGivenUp,
	node.EventClusterUpgrading, node.EventPathProbe, node.EventVRRPHealing}

// consequences are conditions that may follow from others.
var consequences = []node.EventKind{node.EventVRRPClaimed, node.EventVRRPConflict}

// finding is what one or several directors know to be wrong, in the same words.
type finding struct {
	node.Condition
	on    []string
	known bool // the remedy follows from what is known here, or this member has it as well
	// peer is the member that the condition is about, and remedies are those that follow from that.
	peer     string
	remedies []Remedy
}

// cause returns what the condition itself proves.
func (f finding) cause() Cause {
	switch {
	case f.Kind == node.EventVRRPFiltered && len(f.on) == 1:
		return problem.Because(f.on[0], problem.Firewall)
	case f.Kind == node.EventVRRPMute && f.Case == node.CaseFirewall && len(f.on) == 1:
		return problem.Because(f.on[0], problem.SendFailed)
	case f.Kind == node.EventVRRPCutOff, f.Kind == node.EventLinkLoss:
		return Cause{Director: f.peer, Peer: f.on[0], Reasons: []problem.Reason{problem.Firewall, problem.Partition}}
	}
	return Cause{}
}

// mergeConditions tells what the directors know to be wrong. What several say in the same words is
// one problem.
func (s *Status) mergeConditions(reports []Report) {
	all := s.findings(reports)
	// What another daemon holds it takes away as it ends. The owner's is the last to be stopped, so
	// that no other one takes over meanwhile.
	var first, owners []string
	for _, r := range reports {
		if r.owns() {
			owners = append(owners, r.Member.Name)
		}
	}
	last := func(f finding) bool {
		takenOver := f.Case == node.CaseStop || f.Case == node.CaseKill // in any order
		return f.Kind == node.EventVRRPOtherDaemon && !takenOver &&
			slices.ContainsFunc(f.on, func(name string) bool { return slices.Contains(owners, name) })
	}
	for _, f := range all {
		if f.Kind == node.EventVRRPOtherDaemon && !last(f) {
			first = append(first, f.on...)
		}
	}
	slices.SortStableFunc(all, func(a, b finding) int {
		return cmp.Or(api.CompareBool(slices.Contains(consequences, a.Kind), slices.Contains(consequences, b.Kind)),
			api.CompareBool(last(a), last(b)))
	})
	for _, f := range all {
		if len(f.on) == 1 && f.Kind.Subject() == node.EventVRRPMaster.Subject() {
			// These texts also mention other directors, and the reader may be logged in to one of those.
			f.Text = strings.ReplaceAll(f.Text, "this director", f.on[0])
		}
		subject, text, todo := f.words()
		if f.Kind == node.EventVRRPOtherDaemon && len(owners) > 0 {
			todo = strings.Replace(todo, node.OwnerLast, "", 1)
			if last(f) && len(first) > 0 {
				todo = fmt.Sprintf("first stop the other VRRP daemon on %[2]s. Leave %[1]s until last, "+
					"because VIPs are active there. Then, %[3]s",
					strings.Join(f.on, ", "), strings.Join(first, ", "), todo)
			}
		}
		v := Degraded
		switch {
		case f.Critical, f.Expired:
			v = Critical
		case f.Remark:
			v = Healthy
		}
		p := s.note(v, Code(f.Kind), subject, text, todo).as(string(f.Case))
		p.On, p.Kind, p.Cause, p.Remedies = f.on, f.Kind, f.cause(), f.remedies
		if f.Kind != node.EventPathProbe {
			p.Detail = f.Text
		}
	}
}

// findings gathers what the directors know, but for what is told elsewhere or is over.
func (s *Status) findings(reports []Report) (all []finding) {
	names, better := hosts(reports)
	alone := s.alone(reports)
	cutOff := map[string]bool{} // another one has taken over from these, and they cannot know
	for _, r := range reports {
		cutOff[r.Member.Name] = len(accused(r, reports, node.EventVRRPCutOff)) > 0
	}
	for _, r := range reports {
		if r.Status == nil {
			if r.losesPackets() {
				all = addFinding(all, finding{Condition: *r.Loss}, r.Member.Name)
			}
			continue
		}
		badLink := r.hasBadLink()
		for _, c := range r.Status.Conditions {
			name := cmp.Or(names[c.Peer], names[c.MAC])
			switch {
			case badLink && (c.Kind == node.EventPathProbe || c.Kind == node.EventLinkLoss): // its own link explains them
				continue
			case c.Case == fitness.ClientsConnect && !probesFail(reports, c.Subject): // there is nothing to dispute
				continue
			case c.Case == fitness.OtherCertificate: // it may be intended
				continue
			case c.Kind == node.EventServiceAddress: // see mergeHomeless
				continue
			case c.Kind == node.EventVRRPNoLease && c.Case != node.CaseUnfenced && s.unleased != nil: // see judgeOwner
				continue
			case c.Kind == node.EventVRRPClaimed && (better[c.MAC] || alone && name != "" || cutOff[name]):
				// that one may well be the owner, or was
				continue
			case c.Kind == node.EventVRRPOtherList && s.localConfigOn("") != "": // that is the cause
				continue
			case outdated(c, r, names, reports), r.Status.SessionDown(c):
				continue
			}
			if c.Kind == node.EventPathProbe {
				c = weighProbe(c, clientsOf(reports, c.Subject), r.blockedFrom(c.Subject, reports))
			}
			f := finding{Condition: c, known: r.Member.Name == s.From, peer: name,
				remedies: addressRemedies(c, r)}
			if name != "" && slices.Contains(elsewhere, c.Kind) {
				f.Text = named(c, name)
				if c.Kind == node.EventVRRPClaimed && r.reportsLoss() { // the other one has missed its adverts
					f.Todo, f.known, f.Critical = repairLoss, true, false
				} else if c.Kind == node.EventVRRPClaimed && c.Addr.IsValid() {
					f.Todo, f.known = takeAway(name, c.Addr, reports), true
					f.remedies = []Remedy{{On: name, Command: []string{"ip", "addr", "flush", "to", c.Addr.String()}}}
				}
			}
			if c.Kind == node.EventClusterLocal && c.Case == "" && r.Status.Store.HasQuorum {
				f.remedies = []Remedy{{On: r.Member.Name, Command: []string{"clusterctl", "local", "adopt"}},
					{On: r.Member.Name, Command: []string{"clusterctl", "local", "discard"}}}
			}
			if c.Kind == node.EventConfigEdited && c.Case == "" {
				f.remedies = []Remedy{{On: r.Member.Name, Command: []string{"clusterctl", "reload", c.Subject}}}
			}
			if c.Kind == node.EventIPVSMissing && r.owns() {
				f.Critical = true // clients are sent here
			}
			all = addFinding(all, f, r.Member.Name)
		}
	}
	return all
}

// weighProbe lets the owner's clients overrule a condition about failed probes. blocked is an owner that a
// firewall may hide from the probes, or "".
func weighProbe(c node.Condition, clients fitness.ClientState, blocked string) node.Condition {
	switch {
	case c.Case == fitness.ClientsConnect:
	case clients == fitness.ClientsServed:
		c.Critical, c.Remark = false, true
		c.Text, c.Todo = "test connections to this service have failed, but its clients are served", ""
	case clients == fitness.ClientsInDoubt && c.Critical:
		c.Critical = false
		c.Text = "test connections to this service fail, and it is unknown whether new clients can connect"
	case blocked != "" && !c.Remark:
		c.Critical = false
		c.Text = "test connections to this service get no reply, and neither does the cluster port of its owner " +
			blocked + ", so it is unknown whether clients are affected"
		c.Todo = "check the firewall between the directors, and run on " + blocked + ": clusterctl status"
	}
	return c
}

// addFinding adds a director's finding, or adds the director to one in the same words.
func addFinding(all []finding, f finding, director string) []finding {
	at := slices.IndexFunc(all, func(o finding) bool {
		sameFault := o.Kind == f.Kind && o.Subject == f.Subject && o.Case == f.Case
		return sameFault && o.Remark == f.Remark && o.Text == f.Text && o.Todo == f.Todo
	})
	if at < 0 {
		at, all = len(all), append(all, f)
	}
	if !slices.Contains(all[at].on, director) { // both of its workers may say so
		all[at].on = append(all[at].on, director)
	}
	all[at].Critical, all[at].known = all[at].Critical || f.Critical, all[at].known || f.known
	return all
}

// named is the text of a condition with the name of the member that it is about, instead of an address.
func named(c node.Condition, name string) string {
	for _, known := range []string{cmp.Or(c.Peer, "another host") + " (" + c.MAC + ")", c.Peer, c.MAC} {
		if text := strings.Replace(c.Text, known, name, 1); known != "" && text != c.Text {
			return text
		}
	}
	return c.Text
}

// words say on which directors it is so, and where to mend it.
func (f finding) words() (subject, text, todo string) {
	on := strings.Join(f.on, ", ")
	subject, text, todo = on, on+": "+f.Text, f.Todo
	if f.Subject != "" && f.Kind != node.EventLinkLoss {
		subject, text = f.Subject, fmt.Sprintf("%s on %s: %s", f.Subject, on, f.Text)
	}
	if f.Kind == node.EventPathProbe {
		text = fmt.Sprintf("%s: %s (tested from %s)", f.Subject, f.Text, on)
	}
	if f.Kind == node.EventVRRPHealing || f.Case == fitness.ClientsConnect { // it does not matter who says so
		if text = f.Subject + ": " + f.Text; f.Kind == node.EventVRRPHealing {
			text += " (since " + f.Since.UTC().Format("15:04 UTC") + ")"
		}
		return subject, text, todo
	}
	if f.Kind == node.EventVRRPUnheard {
		text += " (since " + f.Since.UTC().Format("15:04:05 UTC") + ")"
	}
	if f.Kind == node.EventCertificateExpiry { // its remedy says where it applies
		return subject, text, todo
	}
	if serving.IsLoss(f.Condition) && len(f.on) > 1 {
		return subject, text, "check the switches and the gateway that " + on + " share. A failover between them does not help"
	}
	if !slices.Contains(elsewhere, f.Kind) && todo != "" {
		todo = "on " + on + ": " + todo
	} else if todo != "" && !f.known { // it may be a trap
		todo = on + map[bool]string{false: " says: ", true: " say: "}[len(f.on) > 1] + todo
	}
	return subject, text, todo
}

// takeAway is how a member is rid of an address that it has without being its owner. clusterd
// removes it as it starts.
func takeAway(name string, a netip.Addr, reports []Report) string {
	todo := fmt.Sprintf("on %s: ip addr flush to %v", name, a)
	if !elects(name, reports) {
		todo = fmt.Sprintf("split brain: check whether clusterd is running on %[1]s. If so, stop it until "+
			"the network is repaired. If not, start it so that it removes the leftover VIP. To remove the "+
			"VIP by hand instead, run on %[1]s: ip addr flush to %[2]v",
			name, a)
	}
	return todo
}

// elects says whether clusterd answers and runs VRRP on a member's host.
func elects(name string, reports []Report) bool {
	return slices.ContainsFunc(reports, func(r Report) bool {
		return r.Member.Name == name && r.Status != nil && r.Status.Electing()
	})
}

// outdated says whether a member that was seen as a second owner is the owner by its own word, or
// has given the address up since. Two owners are told of as such. A member that keeps the address
// goes on being seen. While a push passes, members refuse each other's adverts for a moment.
func outdated(c node.Condition, by Report, names map[string]string, reports []Report) bool {
	if c.Kind != node.EventVRRPClaimed && c.Kind != node.EventVRRPConflict {
		return false
	}
	if name := names[c.Peer]; name != "" && c.Kind == node.EventVRRPConflict && !c.Last.IsZero() {
		span := strangerSpan
		if elects(name, reports) {
			span = pushSpan
		}
		if c.Last.Sub(c.Since) < span {
			return true
		}
	}
	for _, r := range reports {
		if name := cmp.Or(names[c.Peer], names[c.MAC]); r.Member.Name != name || r.Status == nil ||
			!r.Status.Electing() {
			continue
		}
		for _, in := range r.Status.Instances {
			switch {
			case in.Name != c.Subject:
			case in.State == "MASTER":
				return c.Kind == node.EventVRRPClaimed
			case c.Kind == node.EventVRRPClaimed && in.MAC != "" && !knows(r.Status, node.EventVRRPStray,
				in.Name):
				return true // it knows best what it has
			default:
				gaveUp := in.Since.Add(by.Ahead - r.Ahead + releaseSpan) // by the clock of who saw it
				return !c.Last.IsZero() && c.Last.Before(gaveUp)
			}
		}
	}
	return false
}

// knows says whether a director knows of something wrong.
func knows(s *api.NodeStatus, kind node.EventKind, subject string) bool {
	return slices.ContainsFunc(s.Conditions, func(c node.Condition) bool {
		return c.Kind == kind && c.Subject == subject
	})
}

// releaseSpan is how long a director that has stepped down may still be seen with its addresses,
// and how far the difference between two clocks may be wrong.
const releaseSpan = time.Second

// pushSpan is how long members may run different generations without a word about it.
const pushSpan = 5 * time.Second

// strangerSpan is the same for a member on which no clusterd elects. It may have died during a
// push, but what goes on sending adverts there is another program.
const strangerSpan = time.Second

// hosts names the members by their addresses and by the Ethernet addresses that they are heard
// from. Of the hosts in better another condition says more than that they answer for an address:
// members that say so themselves, and senders of adverts.
func hosts(reports []Report) (names map[string]string, better map[string]bool) {
	names, better = map[string]string{}, map[string]bool{}
	tells := map[string]bool{} // members that have told an Ethernet address
	for _, r := range reports {
		if h, _, err := net.SplitHostPort(r.Member.Address); err == nil {
			names[h] = r.Member.Name
		}
		for _, a := range r.Sources {
			names[a.String()] = r.Member.Name
		}
	}
	for _, r := range reports {
		if r.Status == nil {
			continue
		}
		for _, in := range r.Status.Instances {
			if in.MAC != "" {
				names[in.MAC], tells[r.Member.Name] = r.Member.Name, true
			}
		}
	}
	for _, r := range reports {
		if r.Status == nil {
			continue
		}
		for _, h := range r.Status.Heard {
			// Who is refused, or has the very address of the director that hears it, may have
			// borrowed it. So may anybody whose Ethernet address is none that the member itself
			// tells.
			if name := names[h.Address.String()]; name != "" && name != r.Member.Name && h.MAC != "" &&
				h.Rejected == "" && !tells[name] {
				names[h.MAC] = name
			}
		}
		for _, c := range r.Status.Conditions {
			if c.Kind == node.EventVRRPStray || c.Kind == node.EventVRRPConflict && c.Critical {
				better[c.MAC] = true
			}
		}
	}
	return names, better
}
