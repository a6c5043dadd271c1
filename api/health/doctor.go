package health

import (
	"quorate/internal/rules/problem"
	"quorate/node/doctor"
)

// AddFindings adds to a director's doctor report the problems that the director has, including an etcd that it
// cannot use, and those of the whole cluster that are critical or leave a VIP without a route. api.AddConditions
// has added those that the director reports itself.
func (s *Status) AddFindings(r *doctor.Report) {
	for _, p := range s.Problems {
		if !s.concerns(r.Host, p) {
			continue
		}
		f := doctor.Finding{Check: string(p.Code), Harm: doctor.Warning, Found: p.Text, Note: p.Todo,
			Why: "also shown by clusterctl status"}
		if p.Verdict == Critical {
			f.Harm = doctor.Critical
		}
		r.Findings = append(r.Findings, f)
	}
	r.Sort()
}

// concerns reports whether AddFindings adds a problem to the report of a director.
func (s *Status) concerns(director string, p Problem) bool {
	switch {
	case len(p.On) > 0, p.Verdict == Healthy:
		return false
	case p.Director != "":
		return p.Director == director
	case p.ExplainedBy != "":
		return false
	}
	etcdUnusable := p.Code == problem.NoQuorum && s.Etcd != "" // doctor has no check of its own for etcd
	return p.Verdict == Critical || p.Code == problem.RouteDrained || etcdUnusable
}
