package health

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"

	"quorate/api"
	"quorate/cluster"
	"quorate/node"
)

// claim is one director's state of one instance.
type claim struct {
	node string
	in   node.InstanceStatus
	live bool // the vrrp worker that said so is alive
	by   Report
}

// leased says whether the instance may have an owner only with a majority of the directors.
func (c claim) leased() bool { return c.live && c.in.Leased }

// mayHaveSuccessor reports whether another router may own an instance that is in FAULT, where it follows
// no election.
func (c claim) mayHaveSuccessor() bool {
	const recent = 15 * time.Second // a takeover, and the worker's next report
	now := c.by.Status.Time
	return c.in.State == "FAULT" && (now.Sub(c.in.Since) < recent || slices.ContainsFunc(c.by.Status.Heard,
		func(h node.HeardRouter) bool {
			return h.VRID == c.in.VRID && !c.by.Sends(h.Address) && now.Sub(h.Last) < recent
		}))
}

func (s *Status) mergeVIPs(reports []Report) {
	var names []string // instances in the order of the first director that has them
	claims := map[string][]claim{}
	silent := 0
	for _, r := range reports {
		if r.Status == nil {
			if !r.Member.Witness {
				silent++
			}
			continue
		}
		live := r.Status.Electing()
		for _, in := range r.Status.Instances {
			if claims[in.Name] == nil {
				names = append(names, in.Name)
			}
			claims[in.Name] = append(claims[in.Name], claim{r.Member.Name, in, live, r})
		}
	}
	for _, name := range names {
		line := vipLine(name, claims[name], reports)
		line.Peer = line.Peer || s.Standalone != "" && line.OfStranger()
		line.Unseen = len(line.Owners) == 0 && silent > 0 && s.ownFault(reports) != "" ||
			s.Standalone != "" && claims[name][0].mayHaveSuccessor()
		if s.barredBy() != "" && len(line.Owners) == 0 { // the VIPs belong to the recovered cluster
			line.Unseen = line.Heard == ""
		} else {
			s.judgeOwner(line, claims[name], silent, reports)
		}
		var vips []string
		for _, c := range claims[name] {
			for _, v := range c.in.VIPs {
				if !slices.Contains(vips, v) {
					vips = append(vips, v)
				}
			}
		}
		if len(vips) == 0 { // used for its notify scripts, for example
			s.VIPs = append(s.VIPs, line)
		}
		for _, v := range vips {
			l := line
			if l.VIP = v; !l.held(claims[name], reports) {
				s.note(Critical, name,
					fmt.Sprintf("%s: no director holds the VIP %s. The directors run different "+
						"configurations, and the one on the MASTER (%s) does not "+
						"include this VIP", name, v, cmp.Or(l.Owner, l.Heard)),
					s.outdatedOwner(l, reports))
				l = VIPLine{VIP: v, Instance: name, VRID: l.VRID, Owners: []string{}, Next: l.Next}
			}
			l.addedLater(claims[name])
			s.VIPs = append(s.VIPs, l)
		}
	}
}

// outdatedOwner is the remedy for an owner whose configuration lacks a VIP.
func (s *Status) outdatedOwner(l VIPLine, reports []Report) string {
	if m, by := givenUpAt(l.Heard, reports); by != nil {
		return "run systemctl stop clusterd on " + api.Former(m) + ", which was dropped from the cluster"
	}
	if name := cmp.Or(s.localConfigOn(l.Owner), s.localConfigOn("")); name != "" {
		return "on " + name + ": apply the local changes to all directors (clusterctl local adopt) or " +
			"delete them (clusterctl local discard)"
	}
	if s.Standalone != "" {
		return "copy this director's virtual_ipaddress block to the configuration on " + l.Heard
	}
	return "restore the cluster connection to " + cmp.Or(l.Owner, l.Heard) + "; that director then " +
		"fetches the active configuration automatically"
}

// addedLater corrects what is said of the instance for an address that its owner got after the
// others.
func (l *VIPLine) addedLater(cs []claim) {
	for _, c := range cs {
		for _, a := range c.in.Later {
			if a.VIP == l.VIP && c.node == l.Owner {
				l.Since, l.Reason, l.Detail = a.Since, "added", "new VIP in this instance"
			}
		}
	}
}

// noteFlap makes a brief takeover by another director the last move. The owner stayed MASTER
// throughout, so only the state of the director that gave way shows it.
func (l *VIPLine) noteFlap(cs []claim) {
	at := slices.IndexFunc(cs, func(c claim) bool { return c.node == l.Owner })
	if at < 0 {
		return
	}
	owner := cs[at]
	for _, c := range cs {
		gaveWay := c.in.Since.Add(owner.by.Ahead - c.by.Ahead) // by the owner's clock
		if c.live && c.in.State == "BACKUP" && c.in.Reason == "higher-priority" &&
			gaveWay.Sub(owner.in.Since) > api.MoveSpan && gaveWay.After(l.Since) {
			l.Since, l.Reason, l.Detail = gaveWay, "flap", c.node+" took over, then gave the VIP back"
		}
	}
}

// noteCrashFlap marks a recent move as a flap if the VIP keeps moving between a director whose vrrp
// worker crashes repeatedly and its backup. The restarted worker does not remember having lost the VIP.
func (l *VIPLine) noteCrashFlap(cs []claim) {
	if l.Reason != "preempt" && l.Reason != "master-down" {
		return
	}
	for _, c := range cs {
		crashes := slices.ContainsFunc(c.by.Status.Workers,
			func(w api.WorkerStatus) bool { return w.Worker == "vrrp" && w.Crashes() })
		if crashes && slices.ContainsFunc(cs, func(o claim) bool {
			took := o.node == l.Owner && l.Reason == "master-down" && mentions(l.Detail, c.by)
			gaveBack := c.node == l.Owner && l.Reason == "preempt" && mentions(l.Detail, o.by)
			return o.live && o.in.BecameMaster > 1 && (took || gaveBack) &&
				o.by.Status.Time.Sub(o.in.Since) < api.StartsSpan
		}) {
			l.Reason, l.Detail = "flap", "the vrrp worker on "+c.node+" keeps crashing"
			return
		}
	}
}

// mentions reports whether the detail of a transition contains an address of a member.
func mentions(detail string, r Report) bool {
	return slices.ContainsFunc(strings.Fields(detail), func(word string) bool {
		a, _ := netip.ParseAddr(strings.TrimSuffix(word, ","))
		return r.Sends(a.WithZone(""))
	})
}

// vipLine finds the owner of an instance and who would be next.
func vipLine(name string, cs []claim, reports []Report) VIPLine {
	l := VIPLine{Instance: name, VRID: cs[0].in.VRID, Owners: []string{}, Next: []Candidate{}}
	var owner node.InstanceStatus
	for _, c := range cs {
		switch {
		case c.in.State == "MASTER" && c.live:
			l.Owners = append(l.Owners, c.node)
			l.Owner, l.Since, l.Reason, l.Detail = c.node, c.in.Since, c.in.Reason, c.in.Detail
			owner = c.in
		default:
			state := c.in.State
			if !c.live {
				state = "SILENT"
			}
			l.Next = append(l.Next, Candidate{Node: c.node, State: state, Priority: c.in.Priority})
			if c.live && c.in.State == "BACKUP" && c.in.Master.IsValid() {
				l.Heard, l.Peer = c.in.Master.String(), c.in.Peer
			}
			if c.live && c.in.Beside != "" {
				l.Beside = c.in.Beside + " on " + c.node
			}
		}
	}
	slices.SortStableFunc(l.Next, func(a, b Candidate) int {
		return cmp.Or(api.CompareBool(a.State != "BACKUP", b.State != "BACKUP"),
			cmp.Compare(b.Priority, a.Priority), cmp.Compare(a.Node, b.Node))
	})
	l.Timing = owner.Timing
	for _, c := range cs {
		if len(l.Next) > 0 && c.node == l.Next[0].Node {
			l.Timing = c.in.Timing
		}
	}
	if len(l.Owners) != 1 {
		l.Owner, l.Since, l.Reason, l.Detail = "", time.Time{}, "", ""
	}
	l.noteFlap(cs)
	for _, c := range cs {
		if c.live && c.node != l.Owner && l.Reason != "order" && c.in.Reason == "order" &&
			c.in.Since.Sub(l.Since).Abs() <= api.MoveSpan {
			l.Reason, l.Detail = c.in.Reason, c.node+" "+api.OrderIn(c.in.Detail)
		}
		// Who moved at the same moment and is not well was the owner: what the new one saw of that
		// is no reason.
		if l.Owner != "" && c.live && c.node != l.Owner &&
			max(c.in.Best, c.in.Base) > max(owner.Best, owner.Base) &&
			c.in.Since.Sub(l.Since).Abs() <= api.MoveSpan {
			if c.in.State == "FAULT" {
				l.Detail = c.node + ": " + cmp.Or(c.in.Detail, c.in.Reason)
			} else if c.in.Lowered != "" {
				l.Detail = c.node + ": " + c.in.Lowered
			}
		}
	}
	l.noteCrashFlap(cs)
	heard, _ := netip.ParseAddr(l.Heard)
	if who := leaver(l, cs); len(l.Owners) > 0 {
		l.Heard, l.Beside = "", ""
	} else if l.Beside != "" || who != nil && who.by.Sends(heard) {
		l.Heard = "" // the same
	} else if l.Heard != "" {
		for _, c := range cs { // who gave way to it knows when and why
			if c.live && c.in.State == "BACKUP" && strings.HasSuffix(c.in.Detail, " from "+l.Heard) &&
				c.in.Since.After(l.Since) {
				l.Since, l.Reason, l.Detail = c.in.Since, c.in.Reason, c.in.Detail
			}
		}
		// A member that lives at the address heard is the owner, unless it says itself that it is
		// not.
		for _, r := range reports {
			denies := slices.ContainsFunc(cs, func(c claim) bool { return c.node == r.Member.Name && c.live })
			if r.Sends(heard) && denies {
				l.denies = r.Member.Name
			} else if r.Sends(heard) {
				l.Owner = r.Member.Name
			}
		}
	}
	l.Peer = l.Peer && l.OfStranger()
	return l
}

// leaveSpan is how long after the owner's good-bye nobody need be owner: the skew time, and a
// little for the news of it.
const leaveSpan = 1500 * time.Millisecond

// leaver is the director that was owner until a moment ago and has said so, while others have not
// taken over yet. One that has only begun to take part was none.
func leaver(l VIPLine, cs []claim) *claim {
	if len(l.Owners) > 0 || !slices.ContainsFunc(cs,
		func(c claim) bool { return c.live && c.in.State == "BACKUP" }) {
		return nil
	}
	for k, c := range cs {
		began := c.in.Reason == "startup" || c.in.Reason == "fault-cleared"
		if c.live && c.in.State != "MASTER" && c.in.BecameMaster > 0 && !began &&
			c.by.Status.Time.Sub(c.in.Since) < leaveSpan {
			return &cs[k]
		}
	}
	return nil
}

// held says whether the owner of the instance has this address of it as well. It may run a
// configuration without.
func (l VIPLine) held(cs []claim, reports []Report) bool {
	addr, ok := VIPAddr(l.VIP)
	same := func(v string) bool { a, _ := VIPAddr(v); return a == addr }
	if !ok || len(l.Owners) > 1 || len(l.Owners) == 0 && l.Heard == "" {
		return true // said otherwise
	}
	if len(l.Owners) == 1 {
		return slices.ContainsFunc(cs, func(c claim) bool {
			return c.node == l.Owner && slices.ContainsFunc(c.in.VIPs, same)
		})
	}
	if slices.ContainsFunc(cs, func(c claim) bool { return slices.ContainsFunc(c.in.Excluded, same) }) {
		return true // adverts do not carry it
	}
	heard := false
	for _, r := range reports {
		if r.Status == nil {
			continue
		}
		for _, h := range r.Status.Heard {
			if h.Address.String() != l.Heard || h.VRID != l.VRID {
				continue
			}
			if heard = true; slices.ContainsFunc(h.VIPs, same) {
				return true
			}
		}
	}
	return !heard
}

// OfStranger says whether only somebody who is no member says that he owns it.
func (l VIPLine) OfStranger() bool {
	return len(l.Owners) == 0 && l.Owner == "" && l.Beside == "" && l.Heard != "" && l.denies == ""
}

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

// faults are the directors that cannot be owner, and why, as the end of a sentence.
func faults(cs []claim) (unfit []string, why string) {
	var reasons []string
	with := map[string][]string{} // directors, by reason
	for _, c := range cs {
		if c.live && c.in.State == "FAULT" {
			reason := cmp.Or(c.in.Detail, c.in.Reason)
			if with[reason] == nil {
				reasons = append(reasons, reason)
			}
			with[reason] = append(with[reason], c.node)
			unfit = append(unfit, c.node)
		}
	}
	for i, reason := range reasons {
		why += map[bool]string{true: ": the instance is in FAULT", false: " and"}[i == 0] +
			fmt.Sprintf(" on %s (%s)", strings.Join(with[reason], ", "), reason)
	}
	return unfit, why
}

// judgeHeard tells of an owner that is no member, or one that was given up.
func (s *Status) judgeHeard(l VIPLine, cs []claim, silent int, reports []Report) {
	if m, by := givenUpAt(l.Heard, reports); by != nil {
		s.note(Degraded, l.Instance,
			fmt.Sprintf("%s: owned by %s, which was removed by clusterctl recover but still runs its old "+
				"configuration", l.Instance, api.Former(m)),
			api.JoinAnew(m, s.From, by.NameFor(m, func(name string) bool {
				return slices.ContainsFunc(reports,
					func(r Report) bool { return r.Member.Name == name })
			})))
		return
	}
	mute := muteOf(cs, reports)
	switch {
	case s.Standalone != "": // any router of the group may own it, and may drop pings (no_accept)
	case len(mute) > 0 && l.Peer:
		s.note(Critical, l.Instance, fmt.Sprintf("%s: peer %s owns %s, but pings to the VIP get no reply",
			l.Instance, stranger(l, cs), strings.Join(mute, ", ")),
			"check "+l.Heard+"; to let a member take over, stop VRRP on that host")
	case len(mute) > 0:
		s.note(Critical, l.Instance,
			fmt.Sprintf("%s: %s claims %s, but pings to the VIP get no reply. No director can take over "+
				"while that host sends adverts", l.Instance, stranger(l, cs), strings.Join(mute, ", ")),
			"find the host by its MAC address and stop VRRP there; if it uses your auth_pass, push a new "+
				"password")
	case !l.Peer: // else it may be owner as a member may
		s.note(Degraded, l.Instance,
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
	unfit, why := faults(cs)
	switch {
	case len(l.Owners) > 1:
		owners := slices.DeleteFunc(slices.Clone(cs),
			func(c claim) bool { return !slices.Contains(l.Owners, c.node) })
		why, todo := twoOwners(owners[0], owners[1])
		s.note(Critical, l.Instance, fmt.Sprintf("%s: TWO OWNERS %s; %s", l.Instance,
			strings.Join(l.Owners, " + "), why), todo)
	case len(l.Owners) == 1:
	case l.Beside != "":
		text := fmt.Sprintf("%s: owned by %s, not by clusterd", l.Instance, l.Beside)
		if slices.ContainsFunc(cs, func(c claim) bool { return c.live && c.in.State != "FAULT" }) {
			text = fmt.Sprintf("%s: owned by %s; clusterd takes over in a few seconds", l.Instance, l.Beside)
		}
		s.note(Degraded, l.Instance, text,
			"do not stop "+l.Beside+" until clusterd owns the VIP; to check: clusterctl status")
	case l.Heard != "" && l.Owner != "":
		if !slices.ContainsFunc(cs, func(c claim) bool { return c.node == l.Owner }) {
			return // it does not answer, which was said with what it owns
		}
		s.note(Degraded, l.Instance,
			fmt.Sprintf("%s: %s appears to be the owner because it sent the latest adverts, but its "+
				"clusterd has not confirmed this",
				l.Instance, l.Owner), "on "+l.Owner+": journalctl -u clusterd")
	case l.denies != "":
		s.note(Degraded, l.Instance,
			fmt.Sprintf("%s: %s sent adverts, but its clusterd reports that it is not MASTER. It may have "+
				"just released the VIP, or another VRRP daemon may be running there",
				l.Instance, l.denies), "if this persists, look for the other daemon on "+l.denies+": ss -wlp")
	case l.Heard != "":
		s.judgeHeard(l, cs, silent, reports)
	case s.unleased != nil && s.ownFault(reports) == "" && slices.ContainsFunc(cs, claim.leased):
		s.note(Critical, l.Instance,
			fmt.Sprintf(`%s: NO OWNER among the reachable members. The setting "takeover quorum" requires `+
				`cluster quorum, which is lost: %s`, l.Instance, s.unleased.Text), s.unleased.Todo)
	case leaver(l, cs) != nil:
		who := leaver(l, cs)
		s.note(Degraded, l.Instance,
			fmt.Sprintf("%s: %s released the VIP (%s); another director is taking over", l.Instance, who.node,
				cmp.Or(who.in.Detail, who.in.Reason)),
			"the takeover completes within a second; to see its cause afterwards: clusterctl why "+
				shellescape.Quote(l.Instance))
	case silent > 0 && s.ownFault(reports) != "":
		// It sees nobody because of that: the others have most likely taken over.
		s.note(Degraded, l.Instance, fmt.Sprintf("%s: %s cannot determine the owner (%s)", l.Instance, s.From,
			s.ownFault(reports)), s.ownRemedy(reports))
	case s.Standalone != "" && l.Unseen: // judgeCandidate reports the fault
	case s.Standalone != "" && len(unfit) > 0:
		s.note(Critical, l.Instance, fmt.Sprintf("%s: NO OWNER as seen from this host%s", l.Instance, why),
			"fix the fault (see below)")
	case silent > 0:
		todo := "check the unreachable members"
		if len(unfit) > 0 {
			todo = fmt.Sprintf("fix the faults on %s (see below), or bring back the unreachable members", strings.Join(unfit, " and "))
		}
		s.note(Critical, l.Instance, fmt.Sprintf("%s: NO OWNER among the reachable members%s", l.Instance,
			why), todo)
	default:
		todo := "an election takes a few seconds; if this persists: clusterctl why " + shellescape.Quote(l.Instance)
		if len(unfit) == len(cs) {
			todo = "fix the fault on at least one director (see below)"
		} else if len(unfit) > 0 {
			todo = "wait a few seconds for another director to take over; if none does, fix the faults below"
		}
		s.note(Critical, l.Instance, fmt.Sprintf("%s: NO OWNER%s", l.Instance, why), todo)
	}
	for _, c := range cs {
		s.judgeCandidate(l, c, cs)
	}
}

// judgeCandidate tells of a director that cannot be owner, or has less priority than it should
// have.
func (s *Status) judgeCandidate(l VIPLine, c claim, cs []claim) {
	if !c.live || c.in.State != "FAULT" && c.in.Lowered == "" || c.in.State == "FAULT" &&
		c.in.Reason == "sync-group" {
		return // the fault is another member's of the group, which is told of
	}
	text := fmt.Sprintf("%s: %s cannot become owner: %s", l.Instance, c.node,
		cmp.Or(c.in.Detail, c.in.Reason))
	if c.in.State != "FAULT" {
		text = fmt.Sprintf("%s: %s has priority %d instead of %d: %s", l.Instance, c.node, c.in.Priority,
			c.in.Best, c.in.Lowered)
	}
	best := !slices.ContainsFunc(cs, func(o claim) bool {
		return o.node != c.node && (o.in.Priority >= max(c.in.Best, c.in.Base) ||
			o.node == l.Owner && max(o.in.Best, o.in.Base) > max(c.in.Best, c.in.Base))
	})
	if best && l.Owner != "" && l.Owner != c.node {
		text += fmt.Sprintf("; the owner is %s", l.Owner)
	}
	s.note(Degraded, l.Instance, text, mends(c))
}

// mends is what to do about a director that cannot be owner, or not as it should.
func mends(c claim) string {
	failed, _, _ := strings.Cut(c.in.Detail, ": ")
	if c.in.State != "FAULT" {
		failed, _, _ = strings.Cut(c.in.Lowered, " ")
	}
	switch {
	case c.in.Reason == "no-priority" || c.in.Reason == "not-a-peer":
		return "clusterctl edit"
	case c.in.Reason == "track-failed" || c.in.State != "FAULT":
		return fmt.Sprintf("fix the cause on %s; for the history: clusterctl events %s", c.node,
			shellescape.Quote(failed))
	}
	return "fix the cause on " + c.node
}

// vipAddr takes the address out of "192.168.2.240/24 dev eth0".
func VIPAddr(vip string) (netip.Addr, bool) {
	word, _, _ := strings.Cut(vip, " ")
	word, _, _ = strings.Cut(word, "/")
	a, err := netip.ParseAddr(word)
	return a, err == nil
}

// givenUpAt is the member that was given up and had that IP address, if no other one has it now.
func givenUpAt(address string, reports []Report) (m cluster.Member, by *api.Recovery) {
	a, _ := netip.ParseAddr(address)
	if slices.ContainsFunc(reports, func(r Report) bool { return r.Sends(a) }) {
		return m, nil
	}
	for _, r := range reports {
		if r.Status == nil || r.Status.Recovered == nil {
			continue
		}
		for _, m := range r.Status.Recovered.Lost {
			if api.HostOf(m) == a ||
				slices.Contains(r.Status.Recovered.Sources[m.Name], a) {
				return m, r.Status.Recovered
			}
		}
	}
	return m, nil
}
