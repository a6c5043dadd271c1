package node

import (
	"fmt"
	"strings"
)

// Missing says what this host lacks to run the services, and is empty if it lacks nothing.
//
// Deprecated: Use [Services.Conditions] and look for [EventIPVSMissing].
func (s *Services) Missing() string {
	if !s.lacking {
		return ""
	}
	return s.failing
}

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
