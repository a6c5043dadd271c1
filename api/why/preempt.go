package why

import (
	"strings"
	"time"

	"quorate/node"
)

// outrankedUntil returns when the director that preempted in t last heard a master that outranked it.
// Events before that time did not cause the preemption. It returns the zero time if t does not say.
func outrankedUntil(t node.Entry) time.Time {
	const clockError = time.Second // between the journals of two directors
	_, rest, _ := strings.Cut(t.Detail, "no higher priority seen for ")
	rest, _, _ = strings.Cut(rest, " ")
	waited, err := time.ParseDuration(strings.TrimRight(rest, ",;"))
	if err != nil {
		return time.Time{}
	}
	return t.Time.Add(-waited - clockError)
}
