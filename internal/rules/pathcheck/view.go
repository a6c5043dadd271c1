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

// hostVerdict says whether the facts have a fault of the host.
func (v *view) hostVerdict() fitness.Verdict {
	for _, f := range v.facts.Instances {
		if f.Host.Len() > 0 {
			return fitness.Unfit
		}
	}
	return fitness.Fit
}

func (m *Machine) updateView() {
	was, probes := m.view, m.probes()
	m.view = view{slices.Concat(m.probeConditions(probes), m.findings(), m.certificateConditions()), probes, m.facts()}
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
	services = slices.Concat(services, slices.SortedFunc(maps.Keys(w.served), netip.AddrPort.Compare))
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
		justServed := m.now-m.watch.served[p.Service].Connected < routineEvery+routineFor
		forOlder := !suspected && m.peers.hasOlder() && justServed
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
func (m *Machine) isNote(s *symptom) bool {
	mayBeIntended := s.kind == mayMisroute || s.kind == refusesClients && m.holdsAny(s.scope)
	return s.standing == harmless || s.standing == unproven && mayBeIntended
}

func (m *Machine) findings() (list []node.Condition) {
	for _, s := range m.symptoms {
		booting := !fitness.OfLink(s.finding) && !m.host.reports(m.now)
		if s.standing != harmful && (s.kind == noListener || booting) {
			continue
		}
		c := node.Condition{Kind: node.EventPathFinding, Case: vrrp.Case(s.name()), Text: s.text, Todo: s.todo,
			SinceAt: s.since, LastAt: s.provenAt, Remark: m.isNote(&s), Critical: s.standing == harmful}
		if s.kind.isOfPort() {
			c.Subject = s.scope.Service.String()
		}
		if s.via.IsValid() {
			c.Peer = s.via.String()
		}
		switch s.standing {
		case harmful:
			c.Text += "; clients are failing"
		case harmless:
			if s.kind == refusesClients {
				c.Text += "; other clients are served"
			} else {
				c.Text, c.Todo = c.Text+"; clients are served all the same", ""
			}
		case unproven, presumed:
		}
		list = append(list, c)
	}
	list = list[:min(len(list), maxFindings)]
	reported := map[netip.AddrPort]bool{}
	for _, f := range m.unexplained() {
		if !reported[f.Service] && len(reported) < maxFindings {
			reported[f.Service], list = true, append(list, m.failureCondition(f))
		}
	}
	return list
}

// failureCondition describes a failure without a second witness. It has no LastAt, so it moves nothing.
func (m *Machine) failureCondition(f clients.Failure) node.Condition {
	who := "one or two clients"
	if f.Known >= clients.Crowd {
		who = "several clients"
	}
	if f.Routed {
		who += " behind the router"
	}
	what := [...]string{clients.Connect: "cannot connect", clients.Reply: "get no replies",
		clients.Large: "get no large replies"}[f.Need]
	c := node.Condition{Kind: node.EventPathFinding, Subject: f.Service.String(), Case: fitness.Clients,
		Critical: m.isAlarm(f), Remark: !m.isAlarm(f), SinceAt: f.KnownSince,
		Text: who + " that used to be served " + what + ", and it is unknown whether the cause is on the directors",
		Todo: "check the service's program, the firewall's rules and bans, and the route of the replies: " +
			"clusterctl doctor --all"}
	if m.site.vips[f.Service.Addr()].bypassed {
		c.Todo += ". On each real server, run clusterctl doctor --vip " + shellescape.Quote(f.Service.String())
	}
	if m.isAlarm(f) && len(m.peers.members) > 0 {
		c.Todo += ". If that finds nothing, try another owner: clusterctl failover " +
			shellescape.Quote(f.Service.Addr().String())
	}
	for _, s := range m.refusals(anyClient) {
		if s.scope.Has(f.Client) {
			c.Text, c.Todo = who+" "+what+": "+s.text, s.todo
		}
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
		// While an owner sees clients, a symptom alone must not end its protection.
		unconfirmed := s.standing == unproven && s.provenAt == 0
		awaitsClients := unconfirmed && m.holdsAny(s.scope) && m.seesClients(s.scope.VIPs)
		switch {
		case s.kind == mayMisroute && s.standing == unproven && !m.holdsAny(s.scope): // a planned move warns of it
			update(s.scope.VIPs, func(f *fitness.Facts) { f.Suspect = s.finding })
		case m.isNote(&s) || s.kind == ofServer || s.common, awaitsClients && s.kind.isOfPort():
		case awaitsClients:
			update(s.scope.VIPs, func(f *fitness.Facts) { f.Suspect = s.finding })
		case s.kind == noListener:
			update(s.scope.VIPs, func(f *fitness.Facts) {
				if f.Ports.Add(s.scope.Service.String()); s.standing == harmful {
					f.Host.Add(s.name())
				}
			})
		default:
			update(s.scope.VIPs, func(f *fitness.Facts) { f.Host.Add(s.name()) })
		}
	}
	for k := range family(len(m.routes)) {
		g := &m.routes[k]
		if doubt := g.doubt(); doubt != "" && g.fault() == "" && !m.peers.findHarmless(m.now, routeKey(k, doubt)) {
			update(m.site.on(k, g.known.Dev), func(f *fitness.Facts) { f.Host.Add(doubt) })
		}
		if suspect := g.suspect(); suspect != "" {
			update(m.site.on(k, g.known.Dev), func(f *fitness.Facts) { f.Suspect = suspect })
		}
	}
	return r
}
