package pathcheck

import (
	"cmp"
	"maps"
	"net/netip"
	"reflect"
	"slices"

	"al.essio.dev/pkg/shellescape"

	"quorate/internal/rules/clients"
	"quorate/internal/rules/fitness"
	"quorate/node"
	"quorate/vrrp"
)

// view is what the machine shows.
type view struct {
	conditions []node.Condition
	probes     []fitness.Probe
	facts      fitness.Report
}

// Conditions returns the findings and failed probes.
func (m *Machine) Conditions() []node.Condition { return slices.Clone(m.view.conditions) }

// Probes returns the state of a sample of the services.
func (m *Machine) Probes() []fitness.Probe { return slices.Clone(m.view.probes) }

// AddFacts adds what makes this host unfit.
func (m *Machine) AddFacts(r *fitness.Report) {
	for _, name := range slices.Sorted(maps.Keys(m.view.facts.Instances)) {
		r.Update(name, func(f *fitness.Facts) { f.Add(m.view.facts.Instances[name]) })
	}
}

func (m *Machine) updateView() {
	was, probes := m.view, m.probes()
	m.view = view{slices.Concat(m.probeConditions(probes), m.findings()), probes, m.facts()}
	sameProbes := slices.EqualFunc(was.probes, probes, func(a, b fitness.Probe) bool {
		return a == b || a.Result == fitness.Passed && b.Result == fitness.Passed
	})
	if !sameProbes || !slices.Equal(was.conditions, m.view.conditions) || !reflect.DeepEqual(was.facts, m.view.facts) {
		m.do(Changed{})
	}
}

// probes adds the state of the clients to the tracker's sample. Services in doubt come first.
func (m *Machine) probes() []fitness.Probe {
	list, w := m.tracker.Probes(), &m.watch
	services := slices.SortedFunc(maps.Keys(m.peers.suspects), netip.AddrPort.Compare)
	for _, f := range w.failures {
		services = append(services, f.Service)
	}
	services = slices.Concat(services, slices.SortedFunc(maps.Keys(w.servedAt), netip.AddrPort.Compare))
	services = slices.DeleteFunc(services, func(t netip.AddrPort) bool { return !w.named[t] || !m.held[t.Addr()] })
	for _, service := range services[:min(len(services), maxSamples)] {
		state := m.clientState(service)
		at := slices.IndexFunc(list, func(p fitness.Probe) bool { return p.Service == service })
		if at >= 0 {
			list[at].Clients = state
		} else if state != "" {
			list = append(list, fitness.Probe{Service: service, Clients: state})
		}
	}
	return list
}

func (m *Machine) probeConditions(probes []fitness.Probe) []node.Condition {
	// A checked port may well listen on the loopback address only.
	list := slices.DeleteFunc(m.tracker.Conditions(), func(c node.Condition) bool {
		return c.Remark && slices.ContainsFunc(m.site.checked, func(t netip.AddrPort) bool { return t.String() == c.Subject })
	})
	for _, p := range probes {
		since, suspected := m.peers.suspects[p.Service]
		// A backup of release 0.10 neither says that its probes fail nor reads Probe.Clients.
		forOlder := !suspected && m.peers.hasOlder() && m.now-m.watch.servedAt[p.Service] < routineEvery+routineFor
		if p.Clients == fitness.ClientsServed && (suspected || forOlder) && len(list) < 2*maxReported {
			list = append(list, node.Condition{Kind: node.EventPathProbe, Subject: p.Service.String(),
				Case: fitness.ClientsConnect, Remark: true, Reported: true, SinceAt: cmp.Or(since, m.host.reportFrom),
				Text: "clients do connect through the owner, so only the test connections fail",
				Todo: "check whether a firewall or a switch blocks the directors' own addresses"})
		}
	}
	return list
}

// isNote reports whether a symptom costs neither clients nor fitness.
func (s *symptom) isNote() bool {
	return s.standing == harmless || s.kind == mayHideClients && s.standing == unproven
}

func (m *Machine) findings() (list []node.Condition) {
	for _, f := range m.failing {
		list = append(list, failureCondition(f, m.refusals.known[f.Client].by))
	}
	list = slices.CompactFunc(list, func(a, b node.Condition) bool { return a.Subject == b.Subject })
	list = list[:min(len(list), maxFindings)]
	shown := 0
	for _, s := range m.symptoms {
		booting := !fitness.OfLink(s.finding) && !m.host.reports(m.now) && s.standing != harmful
		if s.kind == noListener || booting || shown == maxFindings {
			continue
		}
		c := node.Condition{Kind: node.EventPathFinding, Case: vrrp.Case(s.finding), Text: s.text, Todo: s.todo,
			SinceAt: s.since, LastAt: s.provenAt, Remark: s.isNote(), Critical: s.standing == harmful}
		switch {
		case s.standing == harmful:
			c.Text += "; clients are failing"
		case s.standing == harmless:
			c.Text, c.Todo = c.Text+"; clients are served all the same", ""
		}
		list, shown = append(list, c), shown+1
	}
	return list
}

// failureCondition describes a failure. refusedBy is a chain of the firewall that is known to cause it, or "".
func failureCondition(f clients.Failure, refusedBy string) node.Condition {
	who, what := "clients", "no longer get replies"
	if f.Extent == clients.Some {
		who = "some clients"
	}
	if f.Routed {
		who += " behind the router"
	}
	todo := "check the service's program, the firewall, and the route of the replies, with direct routing also on " +
		"the real servers: clusterctl doctor --all"
	switch {
	case f.OnlyLarge:
		what, todo = "connect, but no longer get large replies", "check the MTU of this host's switch port and VLAN"
	case refusedBy != "":
		todo = "admit them again in this host's firewall, where " + refusedBy + " refuses them"
	}
	c := node.Condition{Kind: node.EventPathFinding, Subject: f.Service.String(), Case: fitness.Clients, Critical: true,
		SinceAt: f.Since, Text: who + " that used to be served " + what, Todo: todo}
	if f.Extent == clients.Most { // otherwise a move would disturb more clients than it can help
		c.LastAt = f.Last
	} else {
		c.Todo += ". To try another owner: clusterctl failover " + shellescape.Quote(f.Service.Addr().String())
	}
	return c
}

func (m *Machine) facts() (r fitness.Report) {
	update := func(vips []netip.Addr, change func(*fitness.Facts)) {
		if vips == nil {
			r.Update(fitness.Every, change)
		}
		for _, a := range vips {
			if v, known := m.site.vips[a]; known {
				r.Update(v.instance, change)
			}
		}
	}
	for _, s := range m.symptoms {
		switch {
		case s.isNote() || s.kind == ofServer:
		case s.kind == noListener:
			update(s.scope.VIPs, func(f *fitness.Facts) { f.Ports.Add(s.scope.Service.String()) })
		default:
			update(s.scope.VIPs, func(f *fitness.Facts) { f.Host.Add(s.finding) })
		}
	}
	for _, failure := range m.failing {
		update([]netip.Addr{failure.Service.Addr()}, func(f *fitness.Facts) { f.Host.Add(fitness.Clients) })
	}
	for k := range family(len(m.routes)) {
		g := &m.routes[k]
		if doubt := g.doubt(); doubt != "" && g.fault() == "" && !m.peers.findHarmless(m.now, routeKey(k, doubt)) {
			update(m.site.on(k, g.known.Dev), func(f *fitness.Facts) { f.Host.Add(doubt) })
		}
		suspect := g.suspect()
		if g.troubled && g.loss.measures() && g.fault() == "" { // so that a backup begins its long test
			suspect = cmp.Or(suspect, fitness.Loss)
		}
		if suspect != "" {
			update(m.site.on(k, g.known.Dev), func(f *fitness.Facts) { f.Suspect = suspect })
		}
	}
	return r
}
