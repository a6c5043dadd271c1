package health

import (
	"fmt"
	"slices"

	"quorate/internal/rules/problem"
	"quorate/node"
)

// The values of node.TrackerStatus.Role.
const (
	rolePrimary = "primary"
	roleReplica = "replica"
)

// adviseOnRoles replaces the advice to repair a director whose checks only tell its database role. Such a
// file needs the keyword "primary". It must run after mergeVIPs.
func (s *Status) adviseOnRoles(reports []Report) {
	for k := range s.Problems {
		p := &s.Problems[k]
		handicapped := p.Code == problem.Fault || p.Code == problem.Lowered
		if !handicapped || !slices.Contains(p.Cause.Reasons, problem.CheckFailed) {
			continue
		}
		at := slices.IndexFunc(reports, func(r Report) bool { return r.Member.Name == p.Director })
		if at < 0 || reports[at].Status == nil {
			continue
		}
		if advice := s.adviceForInstance(p, reports[at], reports); advice != "" {
			p.Todo = advice
		}
	}
}

// adviceForInstance returns "" unless the director's role explains every failing check of p's instance.
func (s *Status) adviceForInstance(p *Problem, r Report, reports []Report) (advice string) {
	in := r.director().Instance(p.Subject)
	if in == nil {
		return ""
	}
	for _, name := range slices.Backward(in.Failing) { // the first one is the problem's cause
		switch t := scriptOf(r, name); {
		case t.Role == rolePrimary && !t.Primary && s.findsOnePrimary(name, reports):
			advice = markPrimary(name, p.Code == problem.Lowered)
		case t.Role == roleReplica && t.Health == "bad":
			advice = excludePrimary(name, p, r)
		default:
			return ""
		}
		if advice == "" {
			return ""
		}
	}
	return advice
}

// scriptOf returns a director's result of a vrrp_script, or the zero value.
func scriptOf(r Report, name string) node.TrackerStatus {
	for _, t := range r.Status.Trackers {
		if t.Kind == "script" && t.Name == name {
			return t
		}
	}
	return node.TrackerStatus{}
}

// findsOnePrimary reports whether a script passes on exactly one director. A standalone director cannot
// see the results of the others.
func (s *Status) findsOnePrimary(script string, reports []Report) bool {
	passing := 0
	for _, r := range reports {
		if r.Status != nil && scriptOf(r, script).Health == "good" {
			passing++
		}
	}
	return passing == 1 || s.Standalone != ""
}

func markPrimary(script string, weighted bool) string {
	advice := fmt.Sprintf(`%[1]s passes only on the database's primary, so a healthy replica fails it too. `+
		`Add the line "primary" to vrrp_script %[1]s`, script)
	if weighted {
		advice += `, and delete each of its weights that has no "reverse"`
	}
	return advice + ". keepalived cannot read that line"
}

// excludePrimary says how to keep a replica's VIP off the primary without a check that fails there. It
// returns "" if the director is known not to be the primary: then the replica does need repair.
func excludePrimary(script string, p *Problem, r Report) string {
	weight := `"weight 0 reverse"`
	if p.Code == problem.Lowered {
		weight = "the weight of " + script + ` and "reverse"`
	}
	at := slices.IndexFunc(r.Status.Trackers,
		func(t node.TrackerStatus) bool { return t.Primary || t.Role == rolePrimary })
	if at < 0 {
		return fmt.Sprintf(`%[1]s also fails on a healthy primary. If %[2]s is the primary, change `+
			`/replica to /read-only in %[1]s, add a vrrp_script that asks for /primary and has the line `+
			`"primary", and let %[3]s track that with %[4]s. Otherwise, %[5]s`,
			script, p.Director, p.Subject, weight, p.Todo)
	}
	primary := r.Status.Trackers[at]
	if primary.Health != "good" {
		return ""
	}
	advice := fmt.Sprintf("%[1]s fails because %[2]s is the database's primary. Change /replica to "+
		"/read-only in %[1]s, and let %[3]s also track %[4]s with %[5]s",
		script, p.Director, p.Subject, primary.Name, weight)
	if !primary.Primary {
		advice += fmt.Sprintf(`; vrrp_script %s needs the line "primary"`, primary.Name)
	}
	return advice
}
