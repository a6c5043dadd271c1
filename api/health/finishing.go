package health

import (
	"fmt"
	"slices"

	"quorate/api"
	"quorate/internal/rules/finishing"
	"quorate/internal/rules/problem"
	"quorate/internal/rules/stranded"
	"quorate/node"
)

// mergeDrains adds the remarks about drain_connections. The report of a silent checker worker may be out of
// date, so it gives none.
func (s *Status) mergeDrains(reports []Report) {
	isSilent := func(w api.WorkerStatus) bool { return w.Worker == "checker" && !w.Alive }
	for _, r := range reports {
		if r.Status == nil || slices.ContainsFunc(r.Status.Workers, isSilent) {
			continue
		}
		name := r.Member.Name
		if p := finishing.ProgressOf(name, r.Status.Drains, r.Status.Time); p.Active() {
			s.note(Healthy, problem.Finishing, name, p.String(), "").of(name).Detail = p.Phrase()
		}
		s.noteObstacles(name, r.Status.Drains)
	}
}

// noteObstacles names the directors to which an owner could not move without losing its connections.
func (s *Status) noteObstacles(owner string, drains []stranded.Drain) {
	var paths []stranded.Path
	instances := map[stranded.Path][]string{}
	for _, d := range drains {
		for _, p := range d.Paths {
			if d.Phase != stranded.Owning || p.Obstacle == "" || p.Obstacle == stranded.Untested {
				continue
			}
			if instances[p] == nil {
				paths = append(paths, p)
			}
			instances[p] = append(instances[p], d.Instance)
		}
	}
	for _, p := range paths {
		text := fmt.Sprintf("a move to %s would break the connections of %s: %s", p.Node,
			node.Abridge(instances[p]), p.Obstacle.Explain(owner, p.Node))
		s.note(Healthy, problem.CannotFinish, p.Node, text, "").of(owner).as(string(p.Obstacle))
	}
}
