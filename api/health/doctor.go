package health

import (
	"quorate/internal/problem"
	"quorate/node/doctor"
)

// AddFindings adds to a director's doctor report the problems that the director has, and those of the whole
// cluster that are critical or leave a VIP without a route. api.AddConditions has added those that the director
// reports itself.
func (s *Status) AddFindings(r *doctor.Report) {
	for _, p := range s.Problems {
		if len(p.On) > 0 || p.Verdict == Healthy || p.ExplainedBy != "" && p.Director != r.Host ||
			p.Director != r.Host && (p.Director != "" || p.Verdict != Critical && p.Code != problem.RouteDrained) {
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
