package overridecmd

import (
	"fmt"
	"slices"

	"quorate/api"
	"quorate/api/health"
)

// unfitBackups says which of the directors that an undo concerns are not known to be as fit as the owner, and why.
func unfitBackups(st *health.Status, req api.MoveRequest) (lines []string) {
	for _, l := range st.VIPs {
		if req.Instance != "" && req.Instance != l.Instance && req.Instance != l.VIP {
			continue
		}
		for _, c := range l.Next {
			line := fmt.Sprintf("%s %v", c.Node, c.Fitness)
			named := req.Instance != "" || req.Node == c.Node
			lessFit := l.Owner != "" && c.Unfit != "" && c.Fitness.Reason != ""
			if named && lessFit && !slices.Contains(lines, line) {
				lines = append(lines, line)
			}
		}
	}
	return lines
}
