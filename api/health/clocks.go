package health

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"quorate/internal/rules/problem"
)

// clockWarning is the difference between clocks from which journals are hard to read together and a
// join token ends too early.
const clockWarning = 5 * time.Second

// Skews says whose clock differs from the one in the middle: by how much it is ahead.
func Skews(reports []Report) map[string]time.Duration {
	var all []time.Duration
	for _, r := range reports {
		if r.Status != nil {
			all = append(all, r.Ahead)
		}
	}
	out := map[string]time.Duration{}
	if len(all) < 2 {
		return out
	}
	slices.Sort(all)
	middle := all[(len(all)-1)/2]
	for _, r := range reports {
		if d := r.Ahead - middle; r.Status != nil && d.Abs() >= clockWarning {
			out[r.Member.Name] = d
		}
	}
	return out
}

// SkewText says in words how far the clock of a director is off.
func SkewText(ahead time.Duration) string {
	return "its clock is " + offset(ahead) + " the other members"
}

func offset(ahead time.Duration) string {
	word := "ahead of"
	if ahead < 0 {
		word = "behind"
	}
	return fmt.Sprintf("%s %s", ahead.Abs().Round(time.Second), word)
}

func (s *Status) mergeClocks(reports []Report) {
	skews := Skews(reports)
	var agreeing []string
	for _, r := range reports {
		if r.Status != nil && skews[r.Member.Name] == 0 {
			agreeing = append(agreeing, r.Member.Name)
		}
	}
	for k := range s.Nodes {
		n := &s.Nodes[k]
		if d := skews[n.Name]; d != 0 {
			n.Ahead = d
			text, todo := SkewText(d), fmt.Sprintf("on %s: timedatectl; systemctl restart chrony", n.Name)
			if 2*len(agreeing) <= len(agreeing)+len(skews) { // no majority says which time is right
				others := strings.Join(agreeing, ", ")
				text = fmt.Sprintf("its clock is %s %s; either may be wrong", offset(d), others)
				todo = fmt.Sprintf("on %s and on %s: timedatectl; restart chrony where the time is wrong", n.Name, others)
			}
			s.note(Degraded, problem.Skew, n.Name, n.Name+": "+text, todo).of(n.Name)
		}
	}
}
