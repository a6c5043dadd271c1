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

// rankCandidates judges the backups of a VIP, and puts them in the order in which a drain would choose them. barred
// returns a problem that keeps a director from owning the instance at all.
func (s *Status) rankCandidates(l *VIPLine, directors map[string]forecast.Director, barred func(director string) Code) {
	var backups []forecast.Director
	for k := range l.Next {
		c := &l.Next[k]
		if c.State != "BACKUP" {
			continue
		}
		answer := forecast.Fitness(directors[c.Node], directors[l.Owner], l.Instance)
		c.Fitness, c.Unfit = answer, cmp.Or(barred(c.Node), unfitCode(answer))
		if barred(c.Node) == "" {
			backups = append(backups, directors[c.Node])
		}
	}
	line := forecast.Line(backups, l.Instance)
	if len(line) > 1 && l.Owner != "" {
		s.checkHeir(l.Instance, directors[l.Owner], forecast.ByPriority(backups, l.Instance)[0], line[0])
	}
	place := func(c Candidate) int {
		return slices.IndexFunc(line, func(d forecast.Director) bool { return d.Name == c.Node })
	}
	slices.SortStableFunc(l.Next, func(a, b Candidate) int {
		return cmp.Or(api.CompareBool(place(a) < 0, place(b) < 0), cmp.Compare(place(a), place(b)))
	})
}
