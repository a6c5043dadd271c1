package overridecmd

import (
	"slices"
	"strings"

	"quorate/api/health"
	"quorate/node/directors"
	"quorate/vrrp"
)

// withRivals names every backup that may win a drained director's VIPs. Among backups of equal priority, the fastest
// takes over, which no forecast knows.
func (m *moveFlags) withRivals(st *health.Status, moves []directors.Move) []directors.Move {
	if !m.isDrain() {
		return moves
	}
	moves = slices.Clone(moves)
	for k, mv := range moves {
		at := slices.IndexFunc(st.VIPs, func(l health.VIPLine) bool { return l.Instance == mv.Instance })
		if at < 0 {
			continue
		}
		if names := equalsOf(st.VIPs[at].Next, mv.To); len(names) > 1 {
			moves[k].To = strings.Join(names, " or ")
		}
	}
	return moves
}

// equalsOf returns the backups with the same priority and fitness as one of them.
func equalsOf(next []health.Candidate, name string) (names []string) {
	at := slices.IndexFunc(next, func(c health.Candidate) bool { return c.Node == name })
	if at < 0 {
		return nil
	}
	for _, c := range next {
		isAsFit := c.Unfit == next[at].Unfit && c.Fitness.Verdict == next[at].Fitness.Verdict
		if c.State == vrrp.Backup.String() && c.Priority == next[at].Priority && isAsFit {
			names = append(names, c.Node)
		}
	}
	return names
}
