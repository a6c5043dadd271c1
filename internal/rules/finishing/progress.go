package finishing

import (
	"fmt"
	"time"

	"quorate/internal/rules/stranded"
	"quorate/node"
)

// Progress sums up the instances whose connections one director is finishing.
type Progress struct {
	Node        string   `json:"node"`
	Instances   []string `json:"instances"`
	Connections int      `json:"connections"`
	// Left is the time until the last deadline.
	Left time.Duration `json:"left_ns"`
}

// ProgressOf takes a director's reports, and the time by that director's clock.
func ProgressOf(node string, drains []stranded.Drain, now time.Time) Progress {
	p := Progress{Node: node}
	for _, d := range drains {
		if d.Phase == stranded.Finishing {
			p.Instances, p.Connections = append(p.Instances, d.Instance), p.Connections+d.Connections
			p.Left = max(p.Left, d.Until.Sub(now))
		}
	}
	return p
}

// Active reports whether the director is finishing the connections of any instance.
func (p Progress) Active() bool { return len(p.Instances) > 0 }

// Phrase is String without the director, or "" if it finishes nothing.
func (p Progress) Phrase() string {
	if !p.Active() {
		return ""
	}
	if p.Connections == 0 {
		return "watching for late connections to " + node.Abridge(p.Instances)
	}
	return fmt.Sprintf("finishing %s to %s; %d s left", node.Plural(p.Connections, "connection"), node.Abridge(p.Instances),
		(p.Left+time.Second-1)/time.Second)
}

func (p Progress) String() string { return p.Node + " is " + p.Phrase() }

// Result is how a former owner has ended the connections of an instance.
type Result struct {
	Instance string `json:"instance"`
	From     string `json:"from"`
	stranded.Outcome
}

// Lost reports whether clients have lost connections.
func (r Result) Lost() bool { return r.Connections > 0 && r.Cause != stranded.Returned }

func (r Result) String() string {
	successor := r.Node
	if successor == "" {
		successor = "the new owner"
	}
	why := r.Cause.Explain(r.From, successor)
	switch {
	case r.Cause == stranded.Finished:
		return fmt.Sprintf("%s has no connection to %s left", r.From, r.Instance)
	case !r.Lost():
		return fmt.Sprintf("%s is not finishing connections to %s: %s", r.From, r.Instance, why)
	case r.Connections == 1:
		return fmt.Sprintf("1 connection to %s on %s was reset: %s", r.Instance, r.From, why)
	}
	return fmt.Sprintf("%d connections to %s on %s were reset: %s", r.Connections, r.Instance, r.From, why)
}
