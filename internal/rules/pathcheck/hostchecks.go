package pathcheck

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"quorate/internal/rules/clients"
	"quorate/internal/rules/fitness"
)

const (
	// examineEvery is the shortest pause between two background runs of doctor's data-path checks, and
	// examineAgain the pause while there is a finding.
	examineEvery, examineAgain = 20 * time.Second, 5 * time.Second
	// examineShare lengthens the pause to this multiple of a run's cost, up to examineAtLeast.
	// Large firewalls and connection tables are expensive to read.
	examineShare, examineAtLeast = 100, 5 * time.Minute
	// confirmFor suspends that after the first finding, and after a finding has begun to fail clients, because an
	// automatic failover waits for confirmations.
	confirmFor = 30 * time.Second
	// testShare spaces the runs for tests by this multiple. In between, the last result counts.
	testShare   = 10
	maxFindings = 10
)

// Names of doctor's checks that need their own treatment.
const (
	serverCheck  = "unanswered" // its findings are about a real server, and not about this host
	forwardCheck = "forwarding"
)

// listenerSymptom names a port of Examined.Deaf.
const listenerSymptom = "listener"

// hungAfter is for how long a program must leave the same connection first in its accept queue.
const hungAfter = 10 * time.Second

// hostChecks schedules doctor's data-path checks, and keeps their last result.
type hostChecks struct {
	Examined
	running      bool
	began, dueAt time.Duration // began is of the last run
	examinedAt   time.Duration // the start of the run that has given Examined
	troubledAt   time.Duration // when confirmFor began, or 0 if the last run found nothing
	waitingSince map[Waiting]time.Duration
	certificates []certificate
	reads        []TLSPort // by the last run
	awaited      bool      // a planned move or another director waits for a run that has yet to begin
	rereads      bool      // see recheck
	// reportFrom keeps the findings of a host that is still booting out of the status. They count for its fitness at
	// once, because it would preempt within seconds.
	reportFrom time.Duration
	// hasten brings the next run forward, so that a planned move meets no old result. hastenFrom limits how often.
	hasten     bool
	hastenFrom time.Duration
	took       [3]time.Duration // the last runs
}

// cost returns the shortest run. One that was slow because the host was busy must not suspend the checks for minutes.
func (h *hostChecks) cost() time.Duration { return slices.Min(h.took[:]) }

func (h *hostChecks) reports(now time.Duration) bool { return now >= h.reportFrom }

func (h *hostChecks) configure(now time.Duration) {
	if h.reportFrom == 0 {
		h.reportFrom = now + examineEvery
	}
}

// recheck brings the next run forward, and lets it read the certificates too.
func (h *hostChecks) recheck() { h.hasten, h.rereads = true, true }

// confirm begins confirmFor again.
func (h *hostChecks) confirm(now time.Duration) {
	h.troubledAt, h.dueAt = now, min(h.dueAt, max(now, h.began+h.cost()+examineAgain))
}

func (m *Machine) startHostChecks() {
	h := &m.host
	if h.running || !m.site.examines() {
		return
	}
	if h.hasten && m.now >= h.hastenFrom {
		h.hasten, h.hastenFrom, h.dueAt = false, m.now+max(examineAgain, examineShare*h.cost()), m.now
		m.watch.glance()
	}
	if m.now >= h.dueAt || h.awaited || slices.ContainsFunc(m.watch.failures, m.mayBeBan) {
		m.examine()
	}
}

func (m *Machine) examine() {
	h, site := &m.host, m.site
	h.reads = m.dueCertificates()
	known := m.knownClients(func(c clients.Client) bool { return c.Service.Port() != 0 })
	m.do(Examine{Local: m.localPorts(), Screened: site.screened, Clients: known, TLS: h.reads,
		Dev: func(a netip.Addr) string { return site.vips[a].dev }})
	h.running, h.began, h.rereads, h.awaited = true, m.now, false, false
}

// localPorts returns the declared ports that a program on this host serves, and not IPVS.
func (m *Machine) localPorts() []netip.AddrPort {
	return slices.DeleteFunc(m.site.local(), func(t netip.AddrPort) bool {
		_, balanced := m.balancer.WouldServe(t, 0)
		return balanced
	})
}

func (m *Machine) recordExamined(ev Examined) {
	h := &m.host
	m.forgetBanned(ev)
	ev.Admissions = slices.DeleteFunc(ev.Admissions, func(a Admission) bool { return a.Alone })
	h.record(m.now, ev)
	m.recordCertificates(ev.Certificates)
	pause, confirms := examineEvery, false
	if len(m.hostSymptoms())+len(ev.Waiting) == 0 {
		h.troubledAt = 0
	} else {
		h.troubledAt = cmp.Or(h.troubledAt, m.now)
		pause, confirms = examineAgain, m.now-h.troubledAt < confirmFor
	}
	if !confirms {
		pause = min(max(pause, examineShare*h.cost()), examineAtLeast)
	}
	h.dueAt = m.now + pause
}

func (h *hostChecks) record(now time.Duration, ev Examined) {
	h.Examined, h.examinedAt, h.running = ev, h.began, false
	h.took = [...]time.Duration{h.took[1], h.took[2], now - h.began}
	was := h.waitingSince
	h.waitingSince = map[Waiting]time.Duration{}
	for _, w := range ev.Waiting {
		h.waitingSince[w] = cmp.Or(was[w], h.began)
	}
}

// hostSymptoms returns those of the last run.
func (m *Machine) hostSymptoms() (list []symptom) {
	h := &m.host
	if !m.site.examines() {
		return nil
	}
	for _, f := range h.Findings {
		s := symptom{key: symptomKey{f.Check, f.Text}, finding: f.Check, kind: dropsUnseen, text: f.Text,
			todo: "clusterctl doctor shows the fix", since: h.examinedAt, last: h.examinedAt,
			scope: clients.Scope{Service: f.Service}}
		if f.VIP.IsValid() {
			s.scope.VIPs = []netip.Addr{f.VIP}
		}
		switch {
		case f.Check == serverCheck:
			s.kind = ofServer
		case f.Check == fitness.FullTable:
			s.kind = dropsSome
		case f.Service.IsValid():
			s.kind, s.key.about = dropsService, f.Service.String() // the text has this host's rule numbers
		case f.Check == forwardCheck:
			s.kind = dropsReplies
		}
		list = append(list, s)
	}
	return slices.Concat(list, m.listenerSymptoms(), m.flawSymptoms())
}

// serviceSymptom begins a symptom of the last run that concerns one service.
func (m *Machine) serviceSymptom(name string, k kind, service netip.AddrPort) symptom {
	return symptom{key: symptomKey{name, service.String()}, finding: name, kind: k, since: m.host.examinedAt,
		last: m.host.examinedAt, scope: clients.Scope{VIPs: []netip.Addr{service.Addr()}, Service: service}}
}

func (m *Machine) listenerSymptoms() (list []symptom) {
	h := &m.host
	for _, t := range h.Deaf {
		s := m.serviceSymptom(listenerSymptom, noListener, t)
		s.text, s.todo = "no program listens on this port", "start the service's program"
		settled := m.held[t.Addr()] && m.now >= m.routes[familyOf(t.Addr())].settleAt
		if settled || !m.site.notifies { // a script may start the program
			list = append(list, s)
		}
	}
	for _, w := range h.Waiting {
		s := m.serviceSymptom(fitness.Hung, notAccepting, w.Service)
		s.text = "the program on this port has stopped accepting connections"
		s.since, s.todo = h.waitingSince[w], "restart the service's program"
		if h.examinedAt-s.since >= hungAfter {
			list = append(list, s)
		}
	}
	return slices.DeleteFunc(list, func(s symptom) bool {
		_, balanced := m.balancer.WouldServe(s.scope.Service, 0)
		return balanced
	})
}
