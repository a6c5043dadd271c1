package pathcheck

import (
	"net/netip"
	"slices"
	"time"

	"quorate/internal/rules/clients"
)

const (
	// examineEvery is the shortest pause between two background runs of doctor's data-path checks, and
	// examineAgain the pause while there is a finding.
	examineEvery, examineAgain = 20 * time.Second, 5 * time.Second
	// examineShare lengthens the pause to this multiple of a run's cost, up to examineAtLeast.
	// Large firewalls and connection tables are expensive to read.
	examineShare, examineAtLeast = 100, 5 * time.Minute
	// testShare spaces the runs for tests by this multiple. In between, the last result counts.
	testShare   = 10
	maxFindings = 10
)

// Names of doctor's checks that need their own treatment.
const (
	serverCheck  = "unanswered" // its findings are about a real server, and not about this host
	tableCheck   = "tables"
	forwardCheck = "forwarding"
)

// listenerSymptom names a port of Examined.Deaf.
const listenerSymptom = "listener"

// hostChecks schedules doctor's data-path checks, and keeps their last result.
type hostChecks struct {
	Examined
	running      bool
	began, dueAt time.Duration // began is of the last run
	examinedAt   time.Duration // the start of the run that has given Examined
	since        time.Duration // of the findings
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

func (m *Machine) startHostChecks() {
	h := &m.host
	if h.running || !m.site.examines() {
		return
	}
	if h.hasten && m.now >= h.hastenFrom {
		h.hasten, h.hastenFrom, h.dueAt = false, m.now+max(examineAgain, examineShare*h.cost()), m.now
		m.watch.glance()
	}
	if m.now >= h.dueAt {
		m.examine()
	}
}

func (m *Machine) examine() {
	m.host.running, m.host.began = true, m.now
	m.do(Examine{})
}

func (h *hostChecks) record(now time.Duration, ev Examined) {
	if len(h.Findings) == 0 {
		h.since = h.began
	}
	h.Examined, h.examinedAt, h.running = ev, h.began, false
	h.took = [...]time.Duration{h.took[1], h.took[2], now - h.began}
	pause := examineEvery
	if len(ev.Findings)+len(ev.Deaf) > 0 {
		pause = examineAgain
	}
	h.dueAt = now + min(max(pause, examineShare*h.cost()), examineAtLeast)
	if len(ev.Findings) > 0 && now-h.since < examineEvery { // an automatic failover waits for a confirmation
		h.dueAt = now + examineAgain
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
		case f.Check == tableCheck:
			s.kind = dropsSome
		case f.Service.IsValid():
			s.kind, s.key.about = dropsService, f.Service.String() // the text has this host's rule numbers
		case f.Check == forwardCheck:
			s.kind = dropsReplies
		}
		list = append(list, s)
	}
	for _, t := range h.Deaf {
		if _, balanced := m.balancer.WouldServe(t, 0); !balanced && !m.site.notifies { // a script may start the program
			list = append(list, symptom{key: symptomKey{listenerSymptom, t.String()}, kind: noListener, since: h.examinedAt,
				scope: clients.Scope{VIPs: []netip.Addr{t.Addr()}, Service: t}})
		}
	}
	return list
}
