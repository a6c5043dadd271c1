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
	crashes := func(w api.WorkerStatus) bool { return w.Worker == "vrrp" && w.Crashes() }
	return forecast.Director{Name: r.Member.Name, Instances: r.Status.Instances, Trackers: r.Status.Trackers,
		Conditions: r.Status.Conditions, Orders: r.Status.Orders,
		Crashing: slices.ContainsFunc(r.Status.Workers, crashes),
		Local:    local != nil && (local.Config != nil || len(local.Servers) > 0)}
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

// successors returns the backups of a VIP in the order in which a drain would choose them.
func (l VIPLine) successors(directors map[string]forecast.Director) []forecast.Successor {
	var backups []forecast.Director
	for _, c := range l.Next {
		if c.State == "BACKUP" {
			backups = append(backups, directors[c.Node])
		}
	}
	return forecast.Successors(directors[l.Owner], backups, l.Instance)
}

// defectCode returns the problem that keeps a director from serving an instance in any case, or "".
func defectCode(d forecast.Successor) Code {
	switch {
	case d.Has(forecast.NoIPVS):
		return Code(node.EventIPVSMissing)
	case d.Has(forecast.Crashing):
		return problem.CrashLoop
	case d.Has(forecast.Mute):
		return Code(node.EventVRRPMute)
	}
	return ""
}

// rankCandidates judges the backups of a VIP, and puts them in order.
func (s *Status) rankCandidates(l *VIPLine, directors map[string]forecast.Director) {
	line := l.successors(directors)
	place := func(c Candidate) int {
		return slices.IndexFunc(line, func(d forecast.Successor) bool { return d.Name == c.Node })
	}
	var heirs []forecast.Director
	for k := range l.Next {
		c := &l.Next[k]
		if c.State != "BACKUP" {
			continue
		}
		d := line[place(*c)]
		c.Fitness, c.Unfit = d.Fitness, cmp.Or(defectCode(d), unfitCode(d.Fitness))
		if d.Has(forecast.Suspected) {
			c.Unfit = cmp.Or(c.Unfit, Code(node.EventVRRPHealing))
		}
		if defectCode(d) == "" {
			heirs = append(heirs, d.Director)
		}
	}
	if len(heirs) > 1 && l.Owner != "" && !line[0].Bar.IsFinal() && defectCode(line[0]) == "" {
		elected := forecast.ByPriority(heirs, l.Instance)[0]
		s.checkHeir(l.Instance, directors[l.Owner], elected, line[0].Director)
	}
	slices.SortStableFunc(l.Next, func(a, b Candidate) int {
		return cmp.Or(api.CompareBool(place(a) < 0, place(b) < 0), cmp.Compare(place(a), place(b)))
	})
}
