package finishing

import (
	"fmt"
	"slices"

	"quorate/internal/rules/stranded"
	"quorate/node"
)

// Count is the number of TCP connections that programs on a director have on an instance's VIPs.
type Count struct {
	Instance    string `json:"instance"`
	Connections int    `json:"connections"`
	// Drains says that drain_connections applies to the instance. Paths are those of its stranded.Drain.
	Drains bool            `json:"drains,omitempty"`
	Paths  []stranded.Path `json:"paths,omitempty"`
}

// Break is a move that ends the connections to programs on the former owner.
type Break struct {
	Instance    string `json:"instance"`
	From        string `json:"from"`
	To          string `json:"to"`
	Connections int    `json:"connections"`
	// Obstacle is empty if the instance has no drain_connections.
	Obstacle stranded.Cause `json:"obstacle,omitempty"`
}

// Break predicts a move from the director that has counted. to is empty if the successor is not known.
func (c Count) Break(from, to string) (b Break, breaks bool) {
	b = Break{Instance: c.Instance, From: from, To: to, Connections: c.Connections}
	if !c.Drains {
		return b, c.Connections > 0
	}
	at := slices.IndexFunc(c.Paths, func(p stranded.Path) bool { return p.Node == to })
	switch {
	case at >= 0:
		b.Obstacle = c.Paths[at].Obstacle
	case to != "":
		b.Obstacle = stranded.Untested
	case len(c.Paths) == 0:
		b.Obstacle = stranded.NoSuccessor
	}
	return b, b.Obstacle != ""
}

// Warnings has one sentence for all instances that break for the same reason.
func Warnings(list []Break) (lines []string) {
	var reasons []Break
	names, sums := map[Break][]string{}, map[Break]int{}
	for _, b := range list {
		reason := Break{From: b.From}
		if b.Obstacle != "" {
			reason.To, reason.Obstacle = b.To, b.Obstacle
		}
		if names[reason] == nil {
			reasons = append(reasons, reason)
		}
		names[reason], sums[reason] = append(names[reason], b.Instance), sums[reason]+b.Connections
	}
	for _, r := range reasons {
		what := fmt.Sprintf("the move breaks %s to %s on %s", node.Plural(sums[r], "connection"), node.Abridge(names[r]), r.From)
		if sums[r] == 0 { // there may be some by the time of the move
			what = fmt.Sprintf("the move would break connections to %s on %s", node.Abridge(names[r]), r.From)
		}
		if r.Obstacle == "" {
			lines = append(lines, what+`. With "drain_connections SECONDS" in the cluster block, `+r.From+
				" finishes its connections")
		} else {
			lines = append(lines, what+" in spite of drain_connections: "+r.Obstacle.Explain(r.From, r.To))
		}
	}
	return lines
}
