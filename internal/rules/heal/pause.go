package heal

import (
	"maps"
	"slices"
	"time"

	"al.essio.dev/pkg/shellescape"

	"quorate/internal/rules/fitness"
	"quorate/node"
	"quorate/vrrp"
)

// No automatic failover follows another within shortPause, or within longPause if that one did not help.
const shortPause, longPause = 10 * time.Minute, time.Hour

// probesResume is how soon after a return the backups report a service that is still down.
const probesResume = 80 * time.Second

// Cases of the condition that reports a pause.
const (
	casePaused   vrrp.Case = "paused"
	caseReturned vrrp.Case = fitness.Returned
)

// pause is the time in which a unit is not moved automatically.
type pause struct {
	since    time.Duration
	is, long bool
}

func (p pause) until() time.Duration {
	if p.long {
		return p.since + longPause
	}
	return p.since + shortPause
}

func (p pause) lasts(now time.Duration) bool { return p.is && now < p.until() }

func (p *pause) extend(o pause) {
	if !p.is || o.until() > p.until() {
		*p = o
	}
}

// sharePause adopts the pause that another director reports, so that a restart does not end it.
func (m *Machine) sharePause(u *unit) {
	for _, h := range m.others() {
		for _, c := range h.Conditions {
			if c.Kind == node.EventVRRPHealing && u.has(c.Subject) {
				u.pause.extend(pause{since: h.instant(c.Since), long: c.Case == caseReturned, is: true})
			}
		}
	}
}

// Conditions says which units are not moved automatically for now, and why.
func (m *Machine) Conditions() (list []node.Condition) {
	for _, name := range slices.Sorted(maps.Keys(m.units)) {
		u := m.units[name]
		if !u.pause.lasts(m.now) || !u.heals() {
			continue
		}
		c := node.Condition{Kind: node.EventVRRPHealing, Subject: name, Case: casePaused, Remark: true,
			Since: m.own.Time.Add(u.pause.since - m.now),
			Text:  "after an automatic failover, there is no further one for ten minutes"}
		if u.pause.long {
			c.Case, c.Text = caseReturned, "an automatic failover did not help clients and was undone, so there is no "+
				"further one for an hour"
			c.Remark = m.now-u.pause.since > probesResume // clients still fail, and the probes have yet to find that again
			c.Todo = "clusterctl why " + shellescape.Quote(name)
		}
		list = append(list, c)
	}
	return list
}
