package why

import (
	"slices"

	"quorate/api"
	"quorate/node"
)

// renamed tells what happened under former names of instances as if they had always had the present
// one. The name that is asked for may be a former one too.
func renamed(ev *api.Events, name string) (*api.Events, string) {
	is := func(e node.Entry) bool { return e.Event == node.EventConfigRenamed }
	if !slices.ContainsFunc(ev.Entries, is) {
		return ev, name
	}
	now := map[string]string{} // by the former name
	out := *ev
	out.Entries = slices.Clone(ev.Entries)
	for k := len(out.Entries) - 1; k >= 0; k-- {
		e := &out.Entries[k]
		if later, ok := now[e.Instance]; ok && (e.Event.Subject() == "vrrp" || is(*e)) {
			e.Instance = later
		}
		if was := e.Facts.Name; is(*e) && was != e.Instance {
			now[was] = e.Instance
		}
	}
	if later, ok := now[name]; ok && !slices.ContainsFunc(out.Entries, func(e node.Entry) bool {
		return isState(e) && e.Instance == name
	}) {
		name = later
	}
	return &out, name
}

// calledAt is the name that an instance had at a transition; empty: the present one.
func calledAt(es []node.Entry, t node.Entry) string {
	for _, e := range es {
		if e.Event == node.EventConfigRenamed && e.Instance == t.Instance && e.Time.After(t.Time) {
			if was := e.Facts.Name; was != t.Instance { // else it is called so again
				return was
			}
			return ""
		}
	}
	return ""
}
