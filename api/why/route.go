package why

import (
	"quorate/api"
	"quorate/api/health"
	"quorate/node"
)

// maxChanges limits Story.Changes.
const maxChanges = 12

// ExplainRoute adds the routes of a VIP and their latest changes to the story of its instance. s is nil if
// there is no such story; the transition is then the last change of a route, if the journals have one.
func ExplainRoute(s *Story, ev *api.Events, l health.RouteLine) *Story {
	ev = withoutWitnesses(ev)
	var changes []node.Entry
	var last node.Entry
	for _, e := range ev.Entries {
		if e.Event.Subject() == "route" && e.Instance == l.VIP.String() {
			last, changes = e, append(changes, e)
		} else if e.Event.Subject() == "bgp" {
			changes = append(changes, e)
		}
	}
	if s == nil || l.Instance == "" {
		s = &Story{Transition: last, Because: l.Reasons(), Unseen: ev.Unseen(), Silent: len(ev.Silent),
			Before: []node.Entry{}, Same: []node.Entry{}}
	}
	s.Route, s.Changes = &l, changes[max(0, len(changes)-maxChanges):]
	return s
}

// OnlyRoutes reports whether the story has no failover or service failure to explain.
func (s *Story) OnlyRoutes() bool {
	return s.Route != nil && s.Transition.Event.Subject() != "vrrp" && s.LastOwner == ""
}
