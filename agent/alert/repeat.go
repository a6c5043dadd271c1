package alert

import (
	"maps"
	"slices"
	"time"

	"quorate/api/health"
)

const (
	repeatEvery = time.Minute
	// repeatLifetime outlasts a change of the sender, or a reboot of the only director.
	repeatLifetime = 15 * time.Minute
)

// repeats is the sender's schedule for Repeat.
type repeats struct {
	started  bool // this sender has seen a status
	next     time.Duration
	lifetime time.Duration
	versions map[string]string // by member: the version that it last reported
}

// planRepeats runs after each status. A new sender repeats only the alerts that it has found to be
// open, because its record may list some that another sender has resolved.
func (m *Machine) planRepeats(st *health.Status) {
	for _, r := range m.records {
		r.confirmed = r.confirmed || r.next != ""
	}
	p := &m.repeats
	versions := map[string]string{}
	for _, n := range st.Nodes {
		if n.Version != "" {
			versions[n.Name] = n.Version
		} else if v, known := p.versions[n.Name]; known {
			versions[n.Name] = v
		}
	}
	lifetime := repeatLifetime
	if mixed := len(slices.Compact(slices.Sorted(maps.Values(versions)))) > 1; mixed {
		lifetime = 0 // the next sender may run a release that does not repeat
	}
	if !p.started || lifetime != p.lifetime {
		p.next = m.now
	}
	p.started, p.lifetime, p.versions = true, lifetime, versions
}

// repeat emits a Repeat if one is due. It leaves out alerts whose newer state is being delivered.
func (m *Machine) repeat() {
	p := &m.repeats
	if !m.sends || !p.started || m.now < p.next {
		return
	}
	p.next = m.now + repeatEvery
	action := Repeat{Lifetime: p.lifetime}
	for _, key := range slices.Sorted(maps.Keys(m.records)) {
		r := m.records[key]
		open := r.told.State != "" && r.told.Alert.Kind != Moved
		if open && r.confirmed && r.flight == 0 {
			action.Alerts = append(action.Alerts, r.told.Alert)
		}
	}
	m.out = append(m.out, action)
}
