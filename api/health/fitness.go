package health

import (
	"cmp"
	"fmt"
	"slices"

	"al.essio.dev/pkg/shellescape"

	"quorate/api"
	"quorate/internal/rules/fitness"
	"quorate/internal/rules/forecast"
	"quorate/internal/rules/problem"
	"quorate/node"
)

// director returns what a forecast needs of a member's report.
func (r Report) director() forecast.Director {
	if r.Status == nil {
		return forecast.Director{}
	}
	local := r.Status.Local
	return forecast.Director{Name: r.Member.Name, Instances: r.Status.Instances, Trackers: r.Status.Trackers,
		Local: local != nil && (local.Config != nil || len(local.Servers) > 0)}
}

// unfitCode returns the problem that is nearest to a reason.
func unfitCode(a fitness.Answer) Code {
	switch {
	case a.Reason == fitness.HostFault && a.Subject != fitness.NoIPVS:
		return Code(node.EventPathFinding)
	case a.Verdict == fitness.Unknown && !a.AboutConnections() && a.Reason != fitness.CheckFails:
		return "" // the owner may have the same fault
	case a.Reason == fitness.HostFault:
		return Code(node.EventIPVSMissing)
	case a.Reason == fitness.NoService:
		return problem.NoServers
	case a.Reason == fitness.NoListener:
		return Code(node.EventPathProbe)
	case a.Reason == fitness.LacksServer:
		return problem.ServersDown
	case a.Reason == fitness.NoScript:
		return Code(node.EventScriptDisabled)
	case a.Reason == fitness.CheckFails:
		return problem.Lowered
	case a.AboutConnections():
		return Code(node.EventFlowsBehind)
	}
	return ""
}

// checkHeir warns if the backup that VRRP would elect fails clients, although another one would serve them.
func (s *Status) checkHeir(instance string, owner, elected, fittest forecast.Director) {
	answer := forecast.Fitness(elected, owner, instance)
	if !answer.FailsClients() || forecast.Fitness(fittest, owner, instance).FailsClients() {
		return
	}
	text := fmt.Sprintf("%s: if %s fails or stops, %s can take over before %s because of its priority, although it %v",
		instance, owner.Name, elected.Name, fittest.Name, answer)
	s.note(Healthy, Code(node.EventVRRPWaits), instance, text,
		"until that is fixed: clusterctl drain "+shellescape.Quote(elected.Name)).
		as("unfit-successor").of(elected.Name).fix("", "clusterctl", "drain", elected.Name)
}

// directorsOf returns what a forecast needs of each report, by name.
func directorsOf(reports []Report) map[string]forecast.Director {
	directors := map[string]forecast.Director{}
	for _, r := range reports {
		directors[r.Member.Name] = r.director()
	}
	return directors
}

// successors returns the candidates of a VIP in the order in which a drain would choose them, without those that a
// problem keeps from owning it at all.
func (s *Status) successors(l VIPLine, directors map[string]forecast.Director) []forecast.Successor {
	var backups []forecast.Director
	for _, c := range l.Next {
		if c.State == "BACKUP" && s.barred(c.Node, l.Instance) == "" {
			backups = append(backups, directors[c.Node])
		}
	}
	return forecast.Successors(directors[l.Owner], backups, l.Instance)
}

func (s *Status) barred(director, instance string) Code {
	return cmp.Or(s.bars[[2]string{director}], s.bars[[2]string{director, instance}])
}

// rankCandidates judges the backups of a VIP, and puts them in order.
func (s *Status) rankCandidates(l *VIPLine, directors map[string]forecast.Director) {
	line := s.successors(*l, directors)
	place := func(c Candidate) int {
		return slices.IndexFunc(line, func(d forecast.Successor) bool { return d.Name == c.Node })
	}
	var backups []forecast.Director
	for k := range l.Next {
		c := &l.Next[k]
		if c.State != "BACKUP" {
			continue
		}
		c.Fitness = forecast.Fitness(directors[c.Node], directors[l.Owner], l.Instance)
		c.Unfit = cmp.Or(s.barred(c.Node, l.Instance), unfitCode(c.Fitness))
		if at := place(*c); at >= 0 {
			backups = append(backups, line[at].Director)
			if line[at].Bar == forecast.Suspected {
				c.Unfit = cmp.Or(c.Unfit, Code(node.EventVRRPHealing))
			}
		}
	}
	if len(line) > 1 && l.Owner != "" && !line[0].Bar.IsFinal() {
		s.checkHeir(l.Instance, directors[l.Owner], forecast.ByPriority(backups, l.Instance)[0], line[0].Director)
	}
	slices.SortStableFunc(l.Next, func(a, b Candidate) int {
		return cmp.Or(api.CompareBool(place(a) < 0, place(b) < 0), cmp.Compare(place(a), place(b)))
	})
}
