package elector

import (
	"fmt"
	"strings"
)

// String lists the trackers and instances with their states, one per line.
//
// Deprecated: Use [Elector.Trackers] and [Elector.Status].
func (e *Elector) String() string {
	var b strings.Builder
	for _, t := range e.trackers {
		fmt.Fprintf(&b, "%s %s %s\n", t.Config().Kind, t.Config().Name, t.Health())
	}
	for _, i := range e.Status() {
		fmt.Fprintf(&b, "instance %s %s priority %d\n", i.Name, i.State, i.Priority)
	}
	return b.String()
}
