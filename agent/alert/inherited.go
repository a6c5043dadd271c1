package alert

import (
	"maps"
	"slices"

	"quorate/internal/rules/problem"
	"quorate/internal/rules/released"
)

// inherited are the open alerts of releases up to 25d85773, whose keys came from a problem's text.
type inherited []Alert

func (m *Machine) openedEarlier() (list inherited) {
	for _, key := range slices.Sorted(maps.Keys(m.records)) {
		if r := m.records[key]; r.alert.Kind == Problem && r.alert.Problem != key && r.state != "" {
			list = append(list, r.alert)
		}
	}
	return list
}

// continues gives the alert of the problem k the identity of one that is already open for it, so that receivers
// get the resolution under the key and labels that they know.
func (list inherited) continues(a Alert, k problem.Key) Alert {
	find := func(guess bool) int {
		return slices.IndexFunc(list, func(o Alert) bool {
			if o.Problem != "" || o.Subject != a.Subject || o.On != a.On && o.On != "" {
				return false
			}
			same, known := released.AlertIsAbout(problem.Code(o.Code), o.What, k)
			return same || guess && !known && o.Severity == a.Severity
		})
	}
	at := slices.IndexFunc(list, func(o Alert) bool { return o.Problem == a.Problem })
	for _, guess := range []bool{false, true} {
		if at < 0 {
			at = find(guess)
		}
	}
	if at >= 0 {
		list[at].Problem = a.Problem
		a.Key, a.Code = list[at].Key, list[at].Code
	}
	return a
}
