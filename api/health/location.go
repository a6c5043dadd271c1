package health

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"quorate/api"
	"quorate/cluster"
	"quorate/internal/rules/problem"
	"quorate/node"
)

// location returns a member's facts about addresses, which are zero if it has none.
func (r Report) location() api.Location {
	if r.Status == nil || r.Status.Location == nil {
		return api.Location{}
	}
	return *r.Status.Location
}

// hasMoved reports whether a member's host is not at the address that the member list has.
func (r Report) hasMoved() bool { return r.location().Missing || r.location().Unlisted != "" }

// displacer returns the other member whose host now has this member's listed address, or "".
func (r Report) displacer(reports []Report) string {
	for _, o := range reports {
		host := api.HostOf(cluster.Member{Address: o.location().Unlisted})
		if o.Member.Name != r.Member.Name && host.IsValid() && host == api.HostOf(r.Member) {
			return o.Member.Name
		}
	}
	return ""
}

// addressCommand returns the command that announces a member's new address, or nil if that is unknown.
func (r Report) addressCommand() []string {
	address := r.location().Unlisted
	if address == "" {
		return nil
	}
	return api.AddressCommand(r.Member.Name, address)
}

// mergeClone makes the whole status of a clone. It has no part in the cluster, and must not speak for its original.
func (s *Status) mergeClone(r Report) {
	st, c := r.Status, *r.location().Clone
	s.Cluster = st.Cluster.Name
	s.Nodes = append(s.Nodes, NodeLine{Name: s.From, Address: cmp.Or(r.location().Unlisted, st.Address),
		State: "clone", Role: "-", Version: st.Version, Instances: st.Instances, Services: st.Services,
		Workers: st.Workers, Heard: st.Heard})
	takeOver := "clusterctl member address " + shellescape.Quote(c.Of) + " IP"
	if command := r.addressCommand(); command != nil {
		takeOver = shellescape.QuoteCommand(command)
	}
	s.noteClone(c, "this host", takeOver)
	s.Tolerance = s.Problems[0].Text
	s.rankProblems()
}

// noteClone reports a clone. Its remedies name the clone's address, because its name is that of the original.
func (s *Status) noteClone(c api.Clone, host, takeOver string) {
	on := ""
	if c.Host.IsValid() {
		on = c.Host.String()
		host += " at " + on
	}
	text := fmt.Sprintf("%s is a clone of %s: it has the same key", host, c.Of)
	if !c.OriginalRuns {
		text += ". The original no longer answers. The clone does not vote, and takes a VIP only if no " +
			"director does"
		s.note(Degraded, problem.Cloned, c.Of, text, "if the original is gone for good, run on the clone: "+
			takeOver+". Otherwise start the original. Then, "+c.Advice()).as(on)
		return
	}
	if c.Original.IsValid() {
		text += " as the host at " + c.Original.String()
	}
	text += ". The clone takes no VIP and does not vote"
	p := s.note(Degraded, problem.Cloned, c.Of, text, c.Advice()).as(on)
	for _, command := range c.Clearing() {
		p.fix(cmp.Or(on, "this host"), command...)
	}
}

// mergeLocations reports clones and changed addresses. They come first, because they explain why members are silent.
func (s *Status) mergeLocations(reports []Report) {
	var seen []netip.Addr
	for _, r := range reports {
		for _, c := range r.location().Clones {
			if !slices.Contains(seen, c.Host) {
				seen = append(seen, c.Host)
				s.noteClone(c, "the host", shellescape.QuoteCommand(api.AddressCommand(c.Of, c.Host.String())))
			}
		}
		if r.Member.Name == s.From {
			s.noteMove(r, reports)
			s.noteOutdated(r, reports)
		}
	}
}

// noteMove tells the operator to pass on this director's new address, if it cannot reach the others to do that.
func (s *Status) noteMove(own Report, reports []Report) {
	command, silent := own.addressCommand(), silentOf(reports)
	if s.Quorum || s.Etcd != "" || command == nil || len(silent) == 0 {
		return
	}
	names := strings.Join(silent, ", ")
	text := fmt.Sprintf("%s has the new address %s, and cannot tell %s", s.From, command[len(command)-1], names)
	todo := fmt.Sprintf("on %s: %s. Then run clusterctl status there", names, shellescape.QuoteCommand(command))
	p := s.note(Degraded, problem.Moved, s.From, text, todo).of(s.From)
	for _, name := range silent {
		p.fix(name, command...)
	}
}

func silentOf(reports []Report) (names []string) {
	for _, r := range reports {
		if r.Status == nil {
			names = append(names, r.Member.Name)
		}
	}
	return names
}

// noteOutdated reports unicast settings with a director's former address.
func (s *Status) noteOutdated(own Report, reports []Report) {
	changes := own.location().Outdated
	if len(changes) == 0 || own.Status.Generation.Saved != s.Generation {
		return
	}
	var old, pairs []string
	for _, c := range changes {
		old = append(old, c.Old.String()+" of "+c.Member)
		pairs = append(pairs, c.Old.String()+"="+c.New.String())
	}
	command, on := []string{"clusterctl", "edit"}, ""
	if hasLocal := own.Status.Local != nil && own.Status.Local.Config != nil; !s.Quorum || hasLocal {
		command, on = append(command, "--local", "--force"), s.From
	}
	command = append(command, "--replace-address", strings.Join(pairs, ","))
	p := s.note(Degraded, problem.OldAddress, s.Cluster,
		"unicast_peer or unicast_src_ip still has the former address "+
			strings.Join(old, " and "), shellescape.QuoteCommand(command))
	unknown, displaced := unlocated(changes, reports)
	adopter := slices.IndexFunc(reports, func(r Report) bool {
		return r.Status != nil && r.Status.Local != nil && r.Status.Local.Config != nil
	})
	switch {
	case displaced != "": // the edit would give two directors one address
		p.Todo = fmt.Sprintf("first follow what status says on %[1]s, whose address another director has "+
			"taken. If %[1]s is down, edit by hand: clusterctl edit --local --force", displaced)
	case !s.Quorum && len(unknown) > 0: // they would hear no adverts, and become owners too
		names, are := strings.Join(unknown, ", "), "are"
		if len(unknown) == 1 {
			are = "is"
		}
		p.Todo = fmt.Sprintf("first follow what status says on %[1]s. Or, if %[1]s %[2]s down: %[3]s",
			names, are, p.Todo)
	case on == "" && adopter >= 0: // a push would be refused
		p.Todo = "first adopt or discard the local configuration of " + reports[adopter].Member.Name
	default:
		p.fix(on, command...)
	}
}

// unlocated returns the directors whose present address is unknown, and one of them whose old address
// another has taken.
func unlocated(changes []api.AddressChange, reports []Report) (names []string, displaced string) {
	for _, r := range reports {
		isKnown := slices.ContainsFunc(changes,
			func(c api.AddressChange) bool { return c.Member == r.Member.Name })
		if isKnown || r.Member.Witness || r.Status != nil && !r.location().Missing {
			continue
		}
		names = append(names, r.Member.Name)
		if slices.ContainsFunc(changes,
			func(c api.AddressChange) bool { return c.New == api.HostOf(r.Member) }) {
			displaced = r.Member.Name
		}
	}
	return names, displaced
}

// addressRemedies returns the remedy for a condition about a missing cluster address.
func addressRemedies(c node.Condition, r Report) []Remedy {
	command := r.addressCommand()
	if c.Kind == node.EventPortAddress && r.location().Missing && command != nil {
		return []Remedy{{On: r.Member.Name, Command: command}}
	}
	return nil
}

// isOwnAddress reports whether a problem is that this director cannot open its cluster port. The silence of the other
// members may follow from that, so its remedy comes first.
func (s *Status) isOwnAddress(p Problem) bool {
	return p.Kind == node.EventPortAddress && p.Concerns(s.From)
}
