package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"al.essio.dev/pkg/shellescape"

	"quorate/internal/rules/fitness"
	"quorate/internal/rules/forecast"
	"quorate/internal/rules/problem"
	"quorate/node"
)

// checkCandidate reports a director that cannot be owner, or whose trackers lower its priority.
func (s *Status) checkCandidate(l VIPLine, c claim, cs []claim) {
	fault := c.in.State == "FAULT"
	if c.standsBy() {
		return // checkPrimaries decides whether that is a problem
	}
	if !c.live || !fault && c.in.Lowered == "" || fault && c.in.Reason == "sync-group" {
		return // another instance of the group has the fault, which is reported there
	}
	if stays := whyItStays(c, cs); stays != "" && l.Owner == c.node && c.failingCheck().Name != "" {
		p := s.note(Critical, problem.OwnerCheck, l.Instance, fmt.Sprintf("%s: a check fails on the owner %s, so "+
			"clients are probably not served: %s. The VIP stays there because %s", l.Instance, c.node, c.in.Lowered, stays), "")
		s.blame(p.of(c.node), c, cs)
		if !forecast.Yields(c.in) {
			return
		}
		line := successorsOf(c, cs)
		drained := slices.IndexFunc(line, func(o forecast.Successor) bool {
			return o.Bar == forecast.Drained && o.Instance(l.Instance).State == "BACKUP" && o.Fitness.Verdict != fitness.Unfit &&
				len(o.Instance(l.Instance).Failing) == 0
		})
		if spare, found := forecast.Spare(line); found {
			p.Remedies = nil
			p.fix("", "clusterctl", "failover", l.Instance, "--to", spare.Name)
			p.Todo = "to move the VIP: " + shellescape.QuoteCommand(p.Remedies[0].Command) + "; then " + p.Todo
		} else if drained >= 0 {
			p.Remedies = nil
			undrain, text := s.undrain(line[drained].Name)
			p.fix(undrain.On, undrain.Command...)
			p.Todo = fmt.Sprintf("%s passes its checks but is drained; if it may serve: %s. Otherwise, %s", line[drained].Name,
				text, p.Todo)
		}
		return
	}
	code, text := problem.Fault, "cannot become owner: "+cmp.Or(c.in.Detail, c.in.Reason)
	if !fault {
		code, text = problem.Lowered, fmt.Sprintf("has priority %d instead of %d: %s", c.in.Priority, c.in.Best, c.in.Lowered)
	}
	best := !slices.ContainsFunc(cs, func(o claim) bool {
		return o.node != c.node && (o.in.Priority >= max(c.in.Best, c.in.Base) ||
			o.node == l.Owner && max(o.in.Best, o.in.Base) > max(c.in.Best, c.in.Base))
	})
	if best && l.Owner != "" && l.Owner != c.node {
		text += "; the owner is " + l.Owner
	}
	s.blame(s.note(Degraded, code, l.Instance, l.Instance+": "+c.node+" "+text, "").of(c.node), c, cs)
}

func successorsOf(owner claim, cs []claim) []forecast.Successor {
	var live []forecast.Director
	for _, c := range cs {
		if c.live {
			live = append(live, c.by.director())
		}
	}
	return forecast.Successors(owner.by.director(), live, owner.in.Name)
}

// whyItStays says why no backup preempts an owner. It returns "" if one is about to.
func whyItStays(owner claim, cs []claim) string {
	why := "no other director has a higher priority"
	for _, c := range cs {
		if !c.live {
			continue
		}
		switch forecast.Preempts(c.by.director(), owner.by.director(), c.in.Name) {
		case forecast.None:
			return ""
		case forecast.NoPreempt:
			why = "the instance has nopreempt"
		case forecast.Tolerates:
			why = "its priority is not below preempt_below"
		case forecast.LessFit:
			why = c.node + " " + forecast.Fitness(c.by.director(), owner.by.director(), c.in.Name).String()
		case forecast.NotBackup, forecast.Outranked, forecast.LocalOwner:
		}
	}
	return why
}

func (c claim) failingCheck() node.TrackerStatus { return c.by.director().FailedCheck(c.in) }

// blame gives p the cause and the remedy of a director's fault or lowered priority.
func (s *Status) blame(p *Problem, c claim, cs []claim) {
	pushed := s.Generation > 1 && !slices.ContainsFunc(cs,
		func(o claim) bool { return o.live && o.failingCheck().FailsSince != s.Generation })
	switch {
	case c.in.Reason == "no-priority" || c.in.Reason == "not-a-peer":
		p.Todo = "clusterctl edit"
	case c.in.Reason == "service-stopped":
		p.Cause = problem.Because(c.node, problem.Stopped)
		p.fix(c.node, "systemctl", "start", "keepalived")
		p.Todo = "an operator or a script stopped it. When " + c.node + " can serve again, run there: systemctl start keepalived"
	case c.in.Down != "":
		p.Cause = Cause{Director: c.node, Subject: c.in.Down, Reasons: []problem.Reason{problem.LinkDown}}
		p.fix(c.node, "ip", "link", "set", c.in.Down, "up")
		p.Todo = fmt.Sprintf("on %s: ip link set %s up; if it has no carrier, check the cable and the switch port",
			c.node, shellescape.Quote(c.in.Down))
	case pushed:
		p.Cause = Cause{Subject: c.failingCheck().Name, Generation: s.Generation, Reasons: []problem.Reason{problem.Push}}
		since := fmt.Sprintf("; %s has failed on every director since generation %d was pushed", p.Cause.Subject, s.Generation)
		p.Text, p.Detail, p.Todo = p.Text+since, p.Detail+since, "clusterctl rollback"
		p.fix("", "clusterctl", "rollback")
	case len(c.in.Failing) > 0 && (c.in.Reason == "track-failed" || c.in.State != "FAULT"):
		p.Cause = Cause{Director: c.node, Subject: c.in.Failing[0], Reasons: []problem.Reason{problem.CheckFailed}}
		p.Todo = fmt.Sprintf("fix the cause on %s; for the history: clusterctl events %s", c.node,
			shellescape.Quote(c.in.Failing[0]))
		isProgram := func(t node.TrackerStatus) bool {
			return t.Name == p.Cause.Subject && t.Kind == "script" && t.Check == ""
		}
		if slices.ContainsFunc(c.by.director().Trackers, isProgram) {
			p.Todo += "; for the script's output, as root there: clusterctl probe " + shellescape.Quote(p.Cause.Subject)
		}
	default:
		p.Todo = "fix the cause on " + c.node
	}
}

// markUnfit keeps directors that could not serve from being shown as ready, or as next in line.
func (s *Status) markUnfit(reports []Report) {
	directors := directorsOf(reports)
	for k := range s.VIPs {
		l := &s.VIPs[k]
		if k == 0 || s.VIPs[k-1].Instance != l.Instance { // the lines of an instance share Next
			s.rankCandidates(l, directors)
		}
	}
	all := slices.Collect(maps.Values(directors))
	for k := range s.Nodes {
		n := &s.Nodes[k]
		canServe := func(in node.InstanceStatus) bool {
			d := forecast.Judge(directors[n.Name], forecast.Director{}, all, in.Name)
			failsCheck := in.State == "BACKUP" && d.FailedCheck(in).Name != ""
			return defectCode(d) == "" && !failsCheck && !s.hasFault(n, in)
		}
		if n.State == "ready" && len(n.Instances) > 0 && !slices.ContainsFunc(n.Instances, canServe) {
			n.State, n.Error = "impaired", "it cannot serve any VIP"
		}
	}
}

// hasFault reports whether an instance is in FAULT for a known cause, or with its sync group on a director
// that has no other instance left.
func (s *Status) hasFault(n *NodeLine, in node.InstanceStatus) bool {
	if in.State != "FAULT" {
		return false
	}
	hasCause := func(p Problem) bool {
		return p.Code == problem.Fault && p.Subject == in.Name && p.Concerns(n.Name) && p.Cause.Reasons != nil
	}
	followsGroup := in.Standby == "" && in.Reason == "sync-group"
	return followsGroup && n.Masters+n.Backups == 0 || slices.ContainsFunc(s.Problems, hasCause)
}
