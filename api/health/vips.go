package health

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"quorate/api"
	"quorate/cluster"
	"quorate/internal/rules/problem"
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
			return h.VRID == c.in.VRID && !c.by.Sends(h.Address) && !h.Silent && now.Sub(h.Last) < recent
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
		if s.Standalone == "" {
			line.findOutsideOwner(claims[name], reports)
		}
		line.LastOwner = lastOwner(line, claims[name], reports)
		line.Peer = line.Peer || s.Standalone != "" && line.OfStranger()
		line.Unseen = len(line.Owners) == 0 && silent > 0 && s.ownFault(reports) != "" ||
			s.Standalone != "" && claims[name][0].mayHaveSuccessor() ||
			len(line.Owners) == 0 && unseenPrimary(claims[name], reports) != ""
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
				s.note(Critical, problem.VIPMissing, name,
					fmt.Sprintf("%s: no director holds the VIP %s. The directors run different "+
						"configurations, and the one on the MASTER (%s) does not "+
						"include this VIP", name, v, cmp.Or(l.Owner, l.Heard)),
					s.outdatedOwner(l, reports)).as(v)
				l = VIPLine{VIP: v, Instance: name, VRID: l.VRID, Owners: []string{}, Next: l.Next}
			}
			l.addedLater(claims[name])
			s.VIPs = append(s.VIPs, l)
		}
	}
}

// findOutsideOwner names a router outside the cluster that serves an instance while the members have it in FAULT, where
// they follow no election. That is keepalived halfway through a conversion.
func (l *VIPLine) findOutsideOwner(cs []claim, reports []Report) {
	if len(l.Owners) > 0 || l.Heard != "" || l.Beside != "" {
		return
	}
	for _, c := range cs {
		if !c.live || c.in.State != "FAULT" || c.standsBy() {
			continue
		}
		h := advertiser(c.by.Status, c.in)
		hasVIP := slices.ContainsFunc(h.VIPs, func(v string) bool { return slices.Contains(c.in.VIPs, v) })
		if hasVIP && !slices.ContainsFunc(reports, func(r Report) bool { return r.Sends(h.Address) }) {
			l.Heard, l.Peer = h.Address.String(), c.in.Peer
			return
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
			l.Next = append(l.Next, Candidate{Node: c.node, State: state, Priority: c.in.Priority,
				Standby: c.standsBy()})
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
		if len(l.Next) > 0 && c.node == l.Next[0].Node && !owner.Unsynced { // the owner has the exact reason
			l.Timing = c.in.Timing
		}
	}
	if len(l.Owners) != 1 {
		l.Owner, l.Since, l.Reason, l.Detail = "", time.Time{}, "", ""
	}
	l.noteFlap(cs)
	for _, c := range cs { // the new owner sees only priority 0
		if c.live && c.node != l.Owner && l.Reason != "order" && c.in.Reason == "order" &&
			c.in.Since.Sub(l.Since).Abs() <= api.MoveSpan {
			l.Reason, l.Detail = c.in.Reason, c.node+" "+strings.TrimPrefix(c.in.Detail, c.in.Facts.Peer.String()+" took over: ")
		}
	}
	heard, _ := netip.ParseAddr(l.Heard)
	if who := leaver(l, cs); len(l.Owners) > 0 {
		l.Heard, l.Beside = "", ""
	} else if l.Beside != "" || who != nil && who.by.Sends(heard) {
		l.Heard = "" // the same
	} else if l.Heard != "" {
		for _, c := range cs { // who gave way to it knows when and why
			if c.live && c.in.State == "BACKUP" && c.in.Facts.Peer == heard && c.in.Reason != "startup" &&
				c.in.Since.After(l.Since) {
				l.Since, l.Reason, l.Detail = c.in.Since, c.in.Reason, c.in.Detail
			}
		}
		// A member that lives at the address heard is the owner, unless it says itself that it is
		// not.
		for _, r := range reports {
			denies := slices.ContainsFunc(cs, func(c claim) bool { return c.node == r.Member.Name && c.live })
			if r.location().Missing && heard == api.HostOf(r.Member) {
				continue // its host no longer has that address
			}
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
