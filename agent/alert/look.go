package alert

import (
	"maps"
	"slices"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"

	"quorate/api/health"
	"quorate/config"
	"quorate/internal/rules/problem"
	"quorate/node"
)

// look compares what is known with the status of the cluster.
func (m *Machine) look(st *health.Status) {
	ahead, silent := map[string]time.Duration{}, map[string]bool{}
	for _, n := range st.Nodes {
		ahead[n.Name], silent[n.Name] = n.Ahead, n.State == "unreachable"
	}
	m.recognize(st, ahead)
	m.checkOwners(st, ahead)
	m.checkSplitBrains(st)
	found := map[string]Alert{}
	add := func(a Alert) { found[a.Key] = a }
	services := map[string]bool{}
	omitted := map[string]bool{}   // services with failed servers that the status does not name
	named := map[string]bool{}     // keys of the servers that it names for those
	listed := listsAllFailures(st) // else a problem has their number
	if listed {
		for _, s := range st.Services {
			services[s.Service] = true
			for _, a := range m.failed(s) {
				add(a)
			}
			if omitted[s.Service] = s.OmitsFailures(); omitted[s.Service] {
				for _, r := range s.Servers {
					named[m.serverKey(s.Service, r.Server)] = true
				}
			}
		}
	}
	// A director that reaches none of several others is more likely cut off itself. Its alert about the quorum names them.
	alone := !st.Quorum && len(st.Nodes) > 2 && !slices.ContainsFunc(st.Nodes, func(n health.NodeLine) bool {
		return n.Name != st.From && !silent[n.Name]
	})
	for _, p := range st.Problems {
		if spec := problem.Lookup(p.Code); p.Verdict != health.Healthy && spec.Notifies() &&
			!(spec.AsService() && services[p.Subject]) {
			// A director whose own link loses packets is no witness either.
			doubtful := p.Code == problem.Unreachable && (alone || p.ExplainedBy == problem.Code(node.EventPathFinding))
			for _, a := range m.wrong(p) {
				// Of problems with one key, the worst comes first.
				if found[a.Key].Key == "" && (!doubtful || m.isOpen(a.Key)) {
					add(a)
				}
			}
		}
	}
	for key, r := range m.records { // an outage is not over because its cause is out of sight
		if r.alert.Code == string(problem.NoOwner) && r.state != "" && found[key].Key == "" &&
			mayLackOwner(st, r.alert.Subject) {
			add(r.alert)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(found)) {
		m.lasts(found[key], st.Time)
	}
	for _, key := range slices.Sorted(maps.Keys(m.records)) {
		a := m.records[key].alert
		if a.Kind == Server && omitted[a.Subject] && !named[key] {
			continue // it may still be down
		}
		if _, is := found[key]; !is && a.Kind != Moved && (listed || a.Kind == Problem) &&
			(!silent[a.On] || a.Code == string(problem.Unreachable)) {
			m.lasts(Alert{Key: key}, st.Time)
		}
	}
	m.lost.fresh = false
}

// mayLackOwner reports whether a status shows no owner for an instance that may still exist.
func mayLackOwner(st *health.Status, instance string) bool {
	listed := false
	for _, v := range st.VIPs {
		if v.Instance == instance && (len(v.Owners) > 0 || v.Heard != "" || v.Beside != "") {
			return false
		}
		listed = listed || v.Instance == instance
	}
	// A witness knows no instances of its own.
	return listed || len(st.VIPs) == 0 &&
		slices.ContainsFunc(st.Nodes, func(n health.NodeLine) bool { return n.State == "unreachable" })
}

func (m *Machine) isOpen(key string) bool { return m.records[key] != nil && m.records[key].state != "" }

// listsAllFailures reports whether a status has a row for every service with a failed server.
func listsAllFailures(st *health.Status) bool {
	failing := 0
	for _, s := range st.Services {
		if s.Up < s.Total {
			failing++
		}
	}
	return st.Counts.All <= len(st.Services) || st.Counts.Partly+st.Counts.Dead <= failing
}

func (m *Machine) serverKey(service, server string) string {
	return m.key("server", service) + " > " + server
}

// recognize finds instances and services that have another name than people know them by: they have
// had their owner since the same instant, or have the same server down, as one that is no more.
func (m *Machine) recognize(st *health.Status, ahead map[string]time.Duration) {
	is := map[string]bool{}
	for _, v := range st.VIPs {
		is[v.Instance] = true
	}
	for _, s := range st.Services {
		is[s.Service] = true
	}
	maps.DeleteFunc(m.names, func(name, known string) bool { return !is[name] || is[known] })
	taken := slices.Collect(maps.Values(m.names))
	gone := slices.DeleteFunc(slices.Sorted(maps.Keys(m.records)), func(key string) bool {
		s := m.records[key].alert.Subject
		return is[s] || slices.Contains(taken, s)
	})
	// Others may have had the same owner since then. What was there a moment ago comes first.
	slices.SortStableFunc(gone, func(a, b string) int {
		there := func(key string) int { return map[bool]int{true: 0, false: 1}[m.last[m.records[key].alert.Subject]] }
		return there(a) - there(b)
	})
	m.last = is
	open := map[string]bool{} // services of which people know something bad
	for _, r := range m.records {
		if r.alert.Kind != Moved && r.told.State != "" {
			open[r.alert.Subject] = true
		}
	}
	same := func(name, before, after string, fits func(*record) bool) {
		own := m.records[before+name+after]
		if m.names[name] != "" || own != nil && own.told.State != "" && fits(own) {
			return // an old record may be of another one that had the name
		}
		for k, key := range gone {
			known, ok := strings.CutPrefix(key, before)
			if ok && strings.HasSuffix(known, after) && fits(m.records[key]) {
				m.names[name] = strings.TrimSuffix(known, after)
				m.records[key].alert.Subject = name
				if own != nil && own.told.State == "" { // of a moment in which there were both
					delete(m.records, before+name+after)
				}
				gone = slices.Delete(gone, k, k+1)
				return
			}
		}
	}
	for _, v := range st.VIPs {
		since := v.Since.Add(-ahead[v.Owner])
		same(v.Instance, "vip ", "", func(r *record) bool {
			return r.state == v.Owner && r.alert.Since.Sub(since).Abs() <= slack
		})
	}
	if st.Generation != m.pushedAs {
		m.pushed, m.pushedAs = m.now, st.Generation
	}
	// A status of many services omits healthy ones. Without a recent push, a service that is missing
	// has recovered and was not renamed.
	if st.Counts.All > len(st.Services) && m.now-m.pushed > time.Minute {
		return
	}
	for _, s := range st.Services {
		for _, r := range s.Servers {
			if !r.Up && !open[s.Service] {
				same(s.Service, "server ", " > "+r.Server, func(r *record) bool { return r.told.State != "" })
			}
		}
	}
}

// wrong has an alert for each director that has a problem: some may have it later than others.
func (m *Machine) wrong(p health.Problem) (list []Alert) {
	keys := p.Keys()
	if p.Code == problem.Code(node.EventPathProbe) { // the directors only observe it
		keys = []health.Key{{Code: p.Code, Subject: p.Subject}}
	}
	for _, k := range keys {
		a := Alert{Kind: Problem, Subject: k.Subject, On: k.Director, Code: string(k.Code), Severity: severityOf(p.Verdict),
			What: p.Text, Todo: p.Todo, Key: m.key("problem", k.Subject)}
		if k.Director != "" && k.Director != k.Subject {
			a.Key += " on " + k.Director
		}
		a.Key += ": " + k.Type()
		if len(p.On) > 0 && k.Director != "" {
			a.Name, a.What = k.Subject, p.Detail
			if k.Director != k.Subject {
				a.Name += " on " + k.Director
			}
		}
		a.Problem = a.Key
		list = append(list, a)
	}
	return list
}

// failed are the real servers of a service that are down, and the service if it serves nobody.
func (m *Machine) failed(s health.ServiceStatus) (list []Alert) {
	for _, r := range s.Servers {
		if r.Up || r.Sorry {
			continue
		}
		list = append(list, Alert{Key: m.serverKey(s.Service, r.Server), Kind: Server,
			Subject: s.Service, Server: r.Server, Severity: config.SeverityWarning, Since: r.Since,
			Name: r.Server + " of " + s.Service, What: "failed: " + r.Detail,
			Todo: "clusterctl why " + shellescape.Quote(r.Server)})
	}
	if s.Lost || s.Up == 0 && s.Total > 0 {
		what := "lost its service quorum"
		if s.Up == 0 {
			what = "lost all real servers"
		}
		list = append(list, Alert{Key: m.key("service", s.Service), Kind: Service, Subject: s.Service,
			Severity: config.SeverityCritical, Name: s.Service, What: what,
			Todo: "clusterctl why " + shellescape.Quote(s.Service)})
	}
	return list
}

// lasts notes how something is that is read from the status; without a severity it is well. It has
// to be so for a while, but for checks, which have their own patience.
func (m *Machine) lasts(a Alert, at time.Time) {
	r := m.records[a.Key]
	if r == nil {
		r = &record{alert: a}
		m.records[a.Key] = r
	}
	memberLost := a.Code == string(problem.Unreachable) || a.Code == string(problem.NoQuorum)
	if r.next != a.Severity {
		if r.seen = m.now; memberLost && m.lost.fresh {
			r.seen = m.lost.since
		}
		if r.next == "" {
			r.began = r.seen
		}
		r.next = a.Severity
	}
	certain := a.Severity == config.SeverityWarning || m.now-r.seen >= Hold
	if a.Kind == Problem && r.isNewAndLasts() && r.flight == 0 && certain {
		r.state = a.Severity // this corrects the message that waits, and is no further change
	}
	if r.state == a.Severity {
		if a.Severity != "" {
			a.Since = r.alert.Since
			r.alert = a // the latest words
		} else if r.unsent == 0 && r.flight == 0 && at.Sub(r.changed) > calm {
			delete(m.records, a.Key)
		}
		return
	}
	patient := a.Kind == Problem || r.alert.Kind == Problem
	since, shown := r.seen, r.next
	if opens := a.Kind == Problem && r.state == ""; opens && r.began != r.seen {
		// The severity has changed, but the problem has been at least a warning since it began.
		since, a.Severity = r.began, config.SeverityWarning
	}
	if patient && m.now-since < Hold {
		m.nextLook = min(m.nextLook, since+Hold)
		return
	}
	if a.Severity == "" {
		a = r.alert
		a.Severity = ""
	}
	if a.Since.IsZero() {
		a.Since = at.Add(since - m.now)
	}
	if a.Severity == "" { // people are told when it was over, not when that was certain
		at = at.Add(r.seen - m.now)
	}
	if m.change(a.Severity, at, a); memberLost && r.unsent == 1 && a.Severity != "" {
		r.first = since + lostAfter - Gather
	}
	r.next = shown
}

// isNewAndLasts reports whether nobody has been told of a problem that the last status still shows.
func (r *record) isNewAndLasts() bool { return r.told.State == "" && r.state != "" && r.next != "" }
