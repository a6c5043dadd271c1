package health

import (
	"fmt"
	"time"

	"quorate/api"
	"quorate/cluster"
	"quorate/internal/rules/problem"
)

// IsTrial reports whether p says that the active generation is provisional. Nothing is wrong then, but
// people have to see it.
func (s *Status) IsTrial(p Problem) bool {
	return p.Code == problem.Provisional
}

// mergeTrial tells that the active generation may go yet.
func (s *Status) mergeTrial(ends time.Time) {
	text := fmt.Sprintf("generation %d is provisional: it will be rolled back to generation %d", s.Generation,
		s.trial.Before.Number)
	if s.trial.Confirm {
		if !ends.IsZero() {
			text += " at " + ends.UTC().Format("15:04:05 UTC")
		}
		s.note(Healthy, problem.Provisional, s.Cluster, text+" unless it is confirmed",
			"to keep it: clusterctl confirm; to roll back now: clusterctl rollback").
			fix("", "clusterctl", "confirm").fix("", "clusterctl", "rollback")
		return
	}
	s.note(Healthy, problem.Provisional, s.Cluster, text+" if the push fails", "")
}

// checkGeneration reports a director that cannot apply the active generation.
func (s *Status) checkGeneration(n *NodeLine, g api.GenerationStatus) {
	if g.Error == "" {
		return
	}
	todo := "fix the cause on " + n.Name + "; clusterd retries automatically"
	if g.Committed < g.Saved {
		todo = fmt.Sprintf("decide which configuration all directors should run, and apply it with "+
			"clusterctl push. The configurations saved on %s are in its state directory, under generations/", n.Name)
	}
	s.impair(n, problem.NotApplied, "cannot apply the active generation: "+g.Error, todo)
}

// checkLag reports a director that is behind without a known reason.
func (s *Status) checkLag(n *NodeLine) {
	should := cluster.Active{Pointer: cluster.Pointer{Number: s.Generation}, Trial: s.trial}.Runs(n.Name).Number
	if n.State == "ready" && n.Generation < should && !n.Witness {
		s.impair(n, problem.Behind, fmt.Sprintf("clusterd still runs generation %d, but generation %d is active in "+
			"the cluster", n.Generation, should),
			"this usually clears within seconds; otherwise, on "+n.Name+": journalctl -u clusterd")
	}
}
