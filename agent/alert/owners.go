package alert

import (
	"slices"
	"strings"
	"time"

	"quorate/api/health"
)

// ownerSeparator joins the owners of an instance in the state of its record during a split brain.
const ownerSeparator = " + "

func isSplit(state string) bool { return strings.Contains(state, ownerSeparator) }

// checkOwners compares the recorded owner of each instance with the status.
//
// Events alone are not enough: they may be lost, and a director that stays MASTER throughout a split
// brain has no event that makes it the only owner again.
func (m *Machine) checkOwners(st *health.Status, ahead map[string]time.Duration) {
	done := map[string]bool{}
	for _, v := range st.VIPs {
		owner := v.Owner
		if len(v.Owners) > 1 {
			owner = strings.Join(slices.Sorted(slices.Values(v.Owners)), ownerSeparator)
		}
		if owner == "" || done[v.Instance] {
			continue
		}
		var since time.Time // when the owner took over, if known
		if !v.Since.IsZero() && v.Reason != "added" {
			since, done[v.Instance] = v.Since.Add(-ahead[v.Owner]), true
		}
		r := m.records[m.key("vip", v.Instance)]
		switch {
		case !since.IsZero() && (r == nil || since.After(r.changed)):
			m.moved(v.Instance, owner, v.Reason, since)
			m.records[m.key("vip", v.Instance)].next = owner
		case r == nil:
		case r.state == owner:
			r.next = owner
		default:
			m.correctOwner(r, v.Instance, owner, st.Time)
		}
	}
}

// correctOwner records an owner that no newer takeover explains, once the status has shown it for
// Hold. A single status may predate the last event, or catch the overlap of an ordinary takeover.
func (m *Machine) correctOwner(r *record, instance, owner string, now time.Time) {
	if r.next != owner {
		r.next, r.seen = owner, m.now
	}
	if m.now-r.seen < Hold {
		m.nextLook = min(m.nextLook, r.seen+Hold)
		return
	}
	at := now.Add(r.seen - m.now)
	if !at.After(r.changed) { // other directors accept only a later time
		at = r.changed.Add(time.Millisecond)
	}
	m.moved(instance, owner, "", at)
}
