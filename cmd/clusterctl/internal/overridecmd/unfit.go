package overridecmd

import (
	"fmt"
	"slices"

	"quorate/api"
	"quorate/api/health"
	"quorate/internal/fitness"
)

// unfitBackups says which of the directors that an undo concerns are less fit than the owner, and why.
func unfitBackups(st *health.Status, req api.MoveRequest) (lines []string) {
	for _, l := range st.VIPs {
		if req.Instance != "" && req.Instance != l.Instance && req.Instance != l.VIP {
			continue
		}
		for _, c := range l.Next {
			line := fmt.Sprintf("%s is less fit than %s: it %v", c.Node, l.Owner, c.Fitness)
			named := req.Instance != "" || req.Node == c.Node
			if named && c.Fitness.Verdict == fitness.Unfit && l.Owner != "" && !slices.Contains(lines, line) {
				lines = append(lines, line)
			}
		}
	}
	return lines
}
