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

// verdict is one director's result of a "primary" script.
type verdict struct {
	node string
	node.TrackerStatus
}

// checkPrimaries reports each "primary" script that passes on no director, or on several. It must run before
// mergeVIPs, so that its problems precede their consequences.
func (s *Status) checkPrimaries(reports []Report) {
	var names []string
	verdicts := map[string][]verdict{}
	complete := s.Standalone == ""
	for _, r := range reports {
		if r.Status == nil || !r.Status.Electing() {
			complete = complete && r.Member.Witness
			continue
		}
		for _, t := range r.Status.Trackers {
			if !t.Primary {
				continue
			}
			if verdicts[t.Name] == nil {
				names = append(names, t.Name)
			}
			verdicts[t.Name] = append(verdicts[t.Name], verdict{r.Member.Name, t})
		}
	}
	for _, name := range names {
		var passing []string
		failed := 0
		for _, v := range verdicts[name] {
			switch v.Health {
			case "good":
				passing = append(passing, v.node)
			case "bad":
				failed++
			}
		}
		switch {
		case len(passing) > 1:
			s.severalPrimaries(name, verdicts[name][0].Check, passing)
		case failed == len(verdicts[name]) && complete && !ownedElsewhere(name, reports):
			s.noPrimary(name, verdicts[name])
		}
	}
}

// ownedElsewhere reports whether a VIP that follows a script has an owner that does not run the script: a
// director with another generation, or a router outside the cluster.
func ownedElsewhere(script string, reports []Report) bool {
	for _, r := range reports {
		if r.Status == nil {
			continue
		}
		for _, in := range r.Status.Instances {
			if in.Follows != script {
				continue
			}
			if heard := HeardOwner(r.Status, in); heard.IsValid() &&
				!slices.ContainsFunc(reports, func(o Report) bool { return o.Sends(heard) }) {
				return true
			}
			if slices.ContainsFunc(reports, func(o Report) bool {
				return o.Status != nil && slices.ContainsFunc(o.Status.Instances,
					func(x node.InstanceStatus) bool { return x.Name == in.Name && x.State == "MASTER" })
			}) {
				return true
			}
		}
	}
	return false
}

// roleHint names a command that shows the roles of a database, to be appended to a sentence. check is the kind of
// the built-in check, or "" for a script.
func roleHint(check string) string {
	switch check {
	case "REDIS_CHECK": // with Sentinel, a restarted master also calls itself one
		return " (Sentinel: redis-cli -p 26379 info sentinel; otherwise redis-cli role on each host)"
	case "HTTP_GET", "SSL_GET":
		return " (Patroni: patronictl list)"
	}
	return ""
}

func (s *Status) noPrimary(script string, all []verdict) {
	var reasons, parts []string
	with := map[string][]string{} // directors, by reason
	for _, v := range all {
		if with[v.Detail] = append(with[v.Detail], v.node); len(with[v.Detail]) == 1 {
			reasons = append(reasons, v.Detail)
		}
	}
	for _, reason := range reasons {
		parts = append(parts, fmt.Sprintf("on %s (%s)", strings.Join(with[reason], ", "),
			cmp.Or(reason, "no result yet")))
	}
	p := s.note(Critical, problem.NoPrimary, script, script+": NO PRIMARY: the check fails "+strings.Join(parts, " and "),
		"this is normal for a few seconds of a switchover. If it lasts, ask the database why it has no primary"+
			roleHint(all[0].Check)+". If it has one, fix the check; for the history: clusterctl events "+
			shellescape.Quote(script))
	if all[0].Check == "" {
		p.Todo += "; for the script's output, as root on a director: clusterctl probe " + shellescape.Quote(script)
	}
	p.Cause = Cause{Subject: script, Reasons: []problem.Reason{problem.PrimaryChanged}}
	if s.Generation > 1 && !slices.ContainsFunc(all, func(v verdict) bool { return v.FailsSince != s.Generation }) {
		since := fmt.Sprintf("; it has not passed since generation %d was pushed", s.Generation)
		p.Text, p.Detail, p.Todo = p.Text+since, p.Detail+since, "if the database has a primary: clusterctl rollback"
		p.Cause = Cause{Subject: script, Generation: s.Generation, Reasons: []problem.Reason{problem.Push}}
		p.fix("", "clusterctl", "rollback")
	}
}

func (s *Status) severalPrimaries(script, check string, passing []string) {
	s.note(Critical, problem.SeveralPrimaries, script, fmt.Sprintf("%s: MORE THAN ONE PRIMARY: the check passes on %s",
		script, strings.Join(passing, " and ")),
		"ask the database which host is its primary"+roleHint(check)+", and stop it on the others before "+
			"their data diverges. If it has only one, change the check so that it fails on a replica: clusterctl edit")
}

// decidedBy reports whether a problem is about an instance, or a VIP of one, that a "primary" script keeps in FAULT.
func (s *Status) decidedBy(script string, p Problem) bool {
	return slices.ContainsFunc(s.Nodes, func(n NodeLine) bool {
		return slices.ContainsFunc(n.Instances, func(in node.InstanceStatus) bool {
			return in.Standby != "" && in.Standby == script && (in.Name == p.Subject || s.servedBy(p.Subject, in.Name))
		})
	})
}

// HeardOwner returns the router whose adverts a director has recently seen for an instance that stands by, if
// any. Such an instance follows no election, so it knows no master.
func HeardOwner(st *api.NodeStatus, in node.InstanceStatus) netip.Addr {
	if in.Standby == "" {
		return netip.Addr{}
	}
	return advertiser(st, in).Address
}

// advertiser returns another router that still advertises the VRID of an instance in FAULT, or the zero value.
func advertiser(st *api.NodeStatus, in node.InstanceStatus) node.HeardRouter {
	for _, h := range st.Heard {
		sameRouter := h.VRID == in.VRID && h.Interface == in.Interface && h.Address.Is4() == in.Source.Is4()
		advertises := h.Priority > 0 && !h.Silent && st.Time.Sub(h.Last) < node.HeardEvery*3/2
		if sameRouter && advertises && h.Address != in.Source {
			return h
		}
	}
	return node.HeardRouter{}
}

// unseenPrimary names a router that has recently advertised an instance, and that cannot be asked whether it still
// does. It returns "" if there is none.
func unseenPrimary(cs []claim, reports []Report) string {
	for _, c := range cs {
		heard := HeardOwner(c.by.Status, c.in)
		if !c.live || !heard.IsValid() {
			continue
		}
		at := slices.IndexFunc(reports, func(r Report) bool { return r.Sends(heard) })
		if at < 0 {
			return heard.String()
		}
		if r := reports[at]; r.Status == nil || !r.Status.Electing() {
			return r.Member.Name
		}
	}
	return ""
}

// lastOwner returns VIPLine.LastOwner. No journal that can be read has that director's takeover, because a
// standby logs nothing about other routers.
func lastOwner(l VIPLine, cs []claim, reports []Report) (name string) {
	if len(l.Owners) > 0 || l.Heard != "" || l.Beside != "" {
		return ""
	}
	for _, c := range cs {
		if !c.live || !c.in.LastSender.IsValid() {
			continue
		}
		at := slices.IndexFunc(reports, func(r Report) bool { return r.Sends(c.in.LastSender) })
		if at < 0 || reports[at].Status != nil || name != "" && name != reports[at].Member.Name {
			return ""
		}
		name = reports[at].Member.Name
	}
	return name
}

func (c claim) standsBy() bool { return c.live && c.in.Standby != "" }

// checkOf returns the kind of a "primary" script's built-in check, or "".
func (c claim) checkOf(script string) string {
	for _, t := range c.by.Status.Trackers {
		if t.Primary && t.Name == script {
			return t.Check
		}
	}
	return ""
}

// onlyStandbys reports an instance without an owner, for which every director that answers stands by.
func (s *Status) onlyStandbys(l VIPLine, cs []claim, partial bool) {
	in := cs[0].in
	var names []string
	for _, c := range cs {
		names = append(names, c.node)
	}
	text := l.Instance + ": NO OWNER"
	todo := "ask the database which host is its primary" + roleHint(cs[0].checkOf(in.Standby))
	switch {
	case l.LastOwner != "":
		text += " among the reachable members (its last owner, " + l.LastOwner + ", does not answer)"
		todo += ". If that is " + l.LastOwner + ", start clusterd there or switch the database over"
	case partial:
		text += " among the reachable members"
		todo += ". If that is an unreachable member, start clusterd there or switch the database over"
	case s.Standalone != "":
		text += " as seen from this host"
		todo += ", and check that clusterd runs there"
	}
	who := "the primary"
	if in.Follows != in.Standby {
		who, todo = "a host that is not the primary", "bring back a replica of the database, and clusterd on its host"
	}
	p := s.note(Critical, problem.NoOwner, l.Instance, fmt.Sprintf("%s: only %s may hold it, and %s rules out %s", text, who,
		in.Standby, strings.Join(names, ", ")), todo)
	if p.Cause.Director = l.LastOwner; l.LastOwner == "" {
		p.Cause = Cause{Subject: in.Standby, Reasons: []problem.Reason{problem.PrimaryChanged}}
	}
}
