package netnstests

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorate/internal/harness/lab"
)

const (
	incidentInstance = "WEB"
	// incidentLimit is how long a view may take to show what it must.
	incidentLimit = 60 * time.Second
	// pairAlertLimit is how soon a pair reports the loss of a host (docs/monitoring.md).
	pairAlertLimit = 10 * time.Second
)

var (
	// alarmingCodes and alarmingWords are false in every incident, except that some have two owners.
	alarmingCodes = []string{"vrrp.double", "vrrp.duplicate", "vrrp.conflict", "vrrp.foreign-owner", "link.flapping",
		"member.refused", "port.impostor"}
	alarmingWords = []string{"split brain", "two owners", "flapping", "duplicate address", "compromised"}
	// lingering problems are about the recent past, and outlast their fault.
	lingering = []string{"worker.stalled", "worker.crash-loop", "vrrp.probation", "vrrp.double"}
)

// scene is the site of one incident. Its router is both the client and the receiver of alerts.
type scene struct {
	*combinedSite
	incident
	cast      map[role]string
	truth     truth
	victim    string // the first one
	asked     string // the director on which the operator works
	box       *inbox
	read      int   // messages from before the current phase
	first     story // the move before the incident
	began     time.Time
	opened    string // the key of the problem's alert
	stopFault func()
	said      map[string]bool // false claims that are already reported
}

// setScene returns when the site is healthy, and has sent the alert about its first owner.
func setScene(t *testing.T, in incident) *scene {
	c := combination{cmp.Or(in.members, memberTrio), plainVIP, ipv4Only, onRaft}
	s := &scene{combinedSite: buildSite(t, c, ""), incident: in, cast: map[role]string{theWitness: "w"},
		said: map[string]bool{}}
	s.severity, s.box, s.blameless = cmp.Or(in.severity, "DEGRADED"), s.hook("gw"), true
	s.formCluster()
	leader := s.status("d1").Leader
	order := slices.DeleteFunc(slices.Clone(s.file.directors), func(d string) bool { return d == leader })
	if leader != "w" {
		order = slices.Insert(order, 0, leader)
	}
	if in.leaderLast {
		slices.Reverse(order)
	}
	for k, d := range order {
		s.cast[role(k)] = d
	}
	if s.truth.reason = in.reason; in.victims == nil {
		s.victims = []role{theOwner}
	}
	for _, r := range s.victims {
		s.truth.directors = append(s.truth.directors, s.cast[r])
	}
	s.victim, s.asked = s.truth.directors[0], order[0]
	for _, d := range order {
		if !slices.Contains(s.truth.directors, d) {
			s.asked = d
		}
	}
	s.firstPush()
	s.awaitClients(theOwner)
	s.awaitAlert("")
	s.until("the site is healthy", func() error { return s.recovered(nil) })
	s.first, s.read = s.story(s.asked, incidentInstance), len(s.box.all())
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("events:\n%s", s.events())
			for _, m := range s.box.all() {
				t.Logf("%s from %s: %+v", m.arrived.Format(time.TimeOnly), m.From, m.Alerts)
			}
		}
	})
	return s
}

// firstPush gives the VIP to the owner. The directors can apply a push further apart than their skew times, so
// the instance gets its further lines, such as nopreempt, only after the election.
func (s *scene) firstPush() {
	push := func() { s.ctl(s.asked, "push", s.write("keepalived.conf", s.conf(localPort)), "--watch", "0") }
	if lines := s.instance; lines != "" {
		s.instance = ""
		push()
		s.awaitClients(theOwner)
		s.instance = lines
	}
	push()
}

// conf returns the configuration, whose script checks a given port.
func (s *scene) conf(port int) string {
	var priorities string
	for k := range s.file.directors {
		priorities += fmt.Sprintf(" @%s priority %d\n", s.cast[role(k)], 150-10*k)
	}
	return fmt.Sprintf(`global_defs {
 script_user root
 enable_script_security
}
cluster {
 webhook json http://%s:8080 severity info
 %s
}
vrrp_script chk_web {
 script "/bin/bash -c 'exec 3</dev/tcp/127.0.0.1/%d'"
 interval 2
 timeout 10
 %s
}
vrrp_instance %s {
 state BACKUP
 interface eth0
 virtual_router_id 51
%s %s
 track_script {
  chk_web
 }
 virtual_ipaddress {
  %v/24
 }
}
`, addresses["gw"], s.cluster, port, s.incident.script, incidentInstance, priorities, s.instance, vip)
}

// until polls slowly, to leave the CPU to the directors.
func (s *scene) until(what string, check func() error) {
	s.Helper()
	for end := time.Now().Add(incidentLimit); ; time.Sleep(time.Second) {
		err := check()
		if err == nil {
			return
		} else if time.Now().After(end) {
			s.Fatalf("not within %v: %s: %v", incidentLimit, what, err)
		}
	}
}

// awaitClients waits until three requests in a row are answered by the director with a role.
func (s *scene) awaitClients(want role) {
	s.Helper()
	client := lab.Client{Host: s.lab.Host("gw"), To: netip.AddrPortFrom(vip, localPort), Timeout: time.Second}
	s.until("clients are served as expected", func() error {
		for range 3 {
			if e := client.Ask(s.ctx); (e.Err != nil) != (want == nobody) || want < nobody && e.Server != s.cast[want] {
				return fmt.Errorf("the answer is %q (%v), want %q", e.Server, e.Err, s.cast[want])
			}
		}
		return nil
	})
}

func (s *scene) events() string {
	out, _ := s.director(s.asked).Ctl(context.WithoutCancel(s.ctx), "events") // best effort
	return out
}

func (s *scene) isFalse(format string, args ...any) {
	s.Helper()
	if text := fmt.Sprintf(format, args...); !s.said[text] {
		s.said[text] = true
		s.Error("false claim: " + text)
	}
}

func (s *scene) judgeWords(view, text string) {
	s.Helper()
	for k, word := range alarmingWords {
		if strings.Contains(strings.ToLower(text), word) && (k > 1 || !s.splits) {
			s.isFalse("%s says %q: %s", view, word, text)
		}
	}
}

// look asks a director for its status, in which every claim must be true.
func (s *scene) look(d string) health {
	s.Helper()
	h := s.health(d)
	for _, p := range h.Problems {
		s.judgeWords("status on "+d, p.Text)
		switch {
		case p.Code == "vrrp.failover" && s.back == "failover": // the remedy
		case len(p.Cause.Reasons) > 0 && !s.truth.fits(p.Cause) && !s.follows(p):
			s.isFalse("the truth is %v, but status on %s has %s with %+v: %s", s.truth, d, p.Code, p.Cause, p.Text)
		case p.Severity != "HEALTHY" && slices.Contains(alarmingCodes, p.Code) && (p.Code != "vrrp.double" || !s.splits):
			s.isFalse("status on %s has %s: %s", d, p.Code, p.Text)
		}
	}
	return h
}

// follows reports whether a problem describes a step of the incident: a host that has booted runs no clusterd at
// first, and a crash loop begins with one death.
func (s *scene) follows(p reported) bool {
	step := map[string]string{"host-down": "stopped", "crash-loop": "worker-died"}[s.reason]
	return truth{step, s.truth.directors}.fits(p.Cause)
}

// problems returns those with the incident's code.
func (s *scene) problems() []reported {
	s.Helper()
	d := s.asked
	if s.self {
		d = s.victim
	}
	return slices.DeleteFunc(s.look(d).Problems, func(p reported) bool { return p.Code != s.code })
}

// recovered returns an error if the status has a problem other than those allowed.
func (s *scene) recovered(allowed []string) error {
	s.Helper()
	h := s.look(s.asked)
	if h.Verdict == "" || slices.ContainsFunc(h.Problems, func(p reported) bool {
		return p.Severity != "HEALTHY" && !slices.Contains(allowed, p.Code)
	}) {
		return fmt.Errorf("status has %+v", h.Problems)
	}
	return nil
}

// alerts returns those of the current phase.
func (s *scene) alerts() (list []alert) {
	for _, m := range s.box.all()[s.read:] {
		list = append(list, m.Alerts...)
	}
	return list
}

// awaitAlert returns the last alert about a problem with a code or, without a code, about a move.
func (s *scene) awaitAlert(code string) (found alert) {
	s.Helper()
	s.until("an alert about "+cmp.Or(code, "a move"), func() error {
		for _, found = range slices.Backward(s.alerts()) {
			if found.Code == code && (code != "" || found.Kind == "moved") {
				return nil
			}
		}
		return fmt.Errorf("there are only %+v", s.alerts())
	})
	return found
}

func (s *scene) moves() bool { return s.serves != theOwner && !s.stays }

// judgeIncident compares all views with the truth while the fault lasts.
func (s *scene) judgeIncident() {
	s.until("status has "+s.code+" as "+s.severity, func() error {
		list := s.problems()
		if !slices.ContainsFunc(list, func(p reported) bool {
			return p.Severity == s.severity && (s.reason == "" || s.truth.fits(p.Cause)) &&
				(p.Severity != "CRITICAL" || p.Impact == "clients")
		}) {
			return fmt.Errorf("the truth is %v, but there is %+v in:\n%s", s.truth, list, s.tryCtl(s.asked, "status").out)
		}
		return nil
	})
	s.awaitClients(s.serves)
	if s.severity != "HEALTHY" && !s.self {
		a := s.awaitAlert(cmp.Or(s.incident.alert, s.code))
		if s.opened = a.Key; a.Over || a.Severity != map[string]string{"DEGRADED": "warning", "CRITICAL": "critical"}[s.severity] {
			s.Errorf("the problem is %s, but its alert is %+v", s.severity, a)
		}
	}
	if s.moves() && s.serves != nobody {
		s.judgeAlert(s.awaitAlert(""), s.reason)
	}
	s.look(s.asked)
	if told := s.explanation(); s.moves() && !s.truth.fits(told.Cause) {
		s.isFalse("the truth is %v, but why says %+v: %s", s.truth, told.Cause, told.Because)
	} else if !s.moves() && told.Transition.Time.After(s.began) && !told.noMove() { // it may lack the owner's journal
		s.isFalse("the VIP has stayed, but why says %+v", told)
	}
	if s.during != nil {
		s.during(s)
	}
	s.judgeViews("during the incident")
}

// explanation returns the answer of why, with which LAST MOVE must agree.
func (s *scene) explanation() story {
	s.Helper()
	told, err := s.lastMove(s.asked, incidentInstance)
	if err != nil {
		s.Error(err)
	}
	s.judgeWords("why", told.Because)
	return told
}

// judgeAlert checks the alert of a move. It is older than the answer of why, so it may name more reasons.
func (s *scene) judgeAlert(a alert, reason string) {
	s.Helper()
	reasons, told := strings.Split(a.Cause, ","), s.explanation()
	if !slices.Contains(reasons, reason) ||
		slices.ContainsFunc(told.Cause.Reasons, func(r string) bool { return !slices.Contains(reasons, r) }) {
		s.Errorf("the truth is %s and why says %+v, but the alert is %+v", reason, told.Cause, a)
	}
	if planned := slices.Contains([]string{"drain", "undrain", "failover", "failover-ended"}, reason); planned != (a.Severity == "info") {
		s.Errorf("the cause is %s, but the alert is %+v", reason, a)
	}
}

// judgeViews checks the size of the answers and the words of the alerts.
func (s *scene) judgeViews(when string) {
	for _, command := range []string{"status", "why"} {
		text, rows := s.onScreen(s.asked, command)
		if s.Logf("%s, %s:\n%s", when, command, text); rows > screenRows {
			s.Errorf("%s, %s fills %d rows", when, command, rows)
		}
	}
	for _, a := range s.alerts() {
		s.judgeWords("an alert", a.What+"; "+a.Because)
		if a.Kind == "moved" && !s.moves() && s.after == theOwner {
			s.isFalse("the VIP has stayed, but there is the alert %+v", a)
		}
	}
}

// alertedInTime checks when the first alert about the problem arrived.
func (s *scene) alertedInTime() {
	all := s.box.all()
	at := slices.IndexFunc(all, func(m message) bool {
		return slices.ContainsFunc(m.Alerts, func(a alert) bool { return a.Key == s.opened })
	})
	took := all[at].arrived.Sub(s.began).Round(time.Millisecond)
	if s.Logf("the alert took %v", took); took > pairAlertLimit {
		s.Errorf("the alert took longer than %v", pairAlertLimit)
	}
}

// alertNamesVictims checks that the one alert about several directors names them all.
func (s *scene) alertNamesVictims() {
	a := s.awaitAlert(s.incident.alert)
	for _, d := range s.truth.directors {
		if !strings.Contains(a.What, d) {
			s.Errorf("the alert does not name %s: %+v", d, a)
		}
	}
}

// victimIsUnfit checks that the victim is not shown as next in line.
func (s *scene) victimIsUnfit() {
	for _, c := range s.look(s.asked).VIPs[0].Next {
		if c.Node == s.victim && c.State == "BACKUP" && c.Unfit == "" {
			s.isFalse("%s is next in line", c.Node)
		}
	}
}

// examineWitness checks that doctor --all examines a healthy witness. It may find only what is true of every host
// of a lab: its state is in memory, and NTP may be off.
func (s *scene) examineWitness() {
	var all struct {
		Silent  map[string]string
		Reports []struct {
			Host     string
			Findings []finding
		}
	}
	got, examined := s.tryCtl(s.asked, "doctor", "--all", "-o", "json"), false
	s.check(json.Unmarshal([]byte(got.out), &all))
	for _, r := range all.Reports {
		examined = examined || r.Host == s.cast[theWitness] &&
			!slices.ContainsFunc(r.Findings, func(f finding) bool { return f.Check != "disk" && f.Check != "clock" })
	}
	if !examined || len(all.Silent) > 0 {
		s.Errorf("doctor --all with a healthy witness: %v", got)
	}
}

// repairFault runs the suggested remedies, which must end the problem, and then repairs what they cannot.
func (s *scene) repairFault() {
	var remedies []remedy
	for _, p := range s.problems() {
		if len(p.Remedies) > s.remedy && !s.passes {
			remedies = append(remedies, p.Remedies[s.remedy])
		}
	}
	s.read = len(s.box.all())
	for _, r := range remedies {
		s.run(r)
	}
	if remedies != nil {
		s.until(fmt.Sprintf("%v ends the problem", remedies), func() error {
			if list := s.problems(); len(list) > 0 {
				return fmt.Errorf("status has %+v", list)
			}
			return nil
		})
		if s.leftover != nil {
			s.leftover(s)
		}
		s.awaitClients(s.after)
	} else if s.repair == nil {
		s.Fatalf("status suggests no remedy: %+v", s.problems())
	}
	if s.repair != nil {
		s.repair(s)
	}
}

func (s *scene) restart(d string) {
	s.check(s.lab.Host(d).Kill(syscall.SIGCONT)) // as systemd does with SIGTERM
	s.stopDaemon(d)
	s.startDaemon(d)
}

// run executes a remedy. The lab has no systemd.
func (s *scene) run(r remedy) {
	on := cmp.Or(r.On, s.asked)
	s.Logf("on %s: %v", on, r.Command)
	switch command := strings.Join(r.Command, " "); {
	case command == "systemctl restart clusterd":
		s.restart(on)
	case command == "systemctl start clusterd":
		s.startDaemon(on)
	case r.Command[0] == "clusterctl":
		if got := s.tryCtl(on, r.Command[1:]...); strings.Contains(got.err, "to confirm: add --yes") {
			s.ctl(on, append(r.Command[1:], "--yes")...) // on a terminal it would have asked
		} else if got.code != 0 {
			s.Fatal(got)
		}
	default:
		if out, err := s.lab.Host(on).Command(s.ctx, r.Command[0], r.Command[1:]...).CombinedOutput(); err != nil {
			s.Fatalf("%v: %s", err, out)
		}
	}
}

// judgeRecovery compares all views with the truth after the fault, when the cause must be exact.
func (s *scene) judgeRecovery() {
	s.until("the site recovers", func() error { return s.recovered(lingering) })
	s.awaitClients(s.after)
	s.until("all alerts are resolved", s.resolved)
	moved := s.moves() || s.after != theOwner
	if moved && s.after != anybody {
		if a := s.awaitAlert(""); s.back != "" {
			s.judgeAlert(a, s.back)
		}
	}
	s.look(s.asked)
	told := s.explanation()
	if !moved && told.Transition != s.first.Transition {
		s.isFalse("the VIP has stayed, but why says %+v", told)
	}
	if moved && s.back != "" {
		directors := append([]string{s.cast[s.after]}, s.truth.directors...)
		s.judgeExact("the last move", told, truth{s.back, directors})
	}
	if s.moves() && s.serves != nobody {
		if told.Undone != nil && told.Transition.Node == s.cast[theOwner] {
			told = *told.Undone
		}
		s.judgeExact("the incident", told, s.truth)
	}
	s.judgeViews("after recovery")
}

// resolved returns an error if a problem's alert is open, whichever director sent it.
func (s *scene) resolved() error {
	open := map[string]bool{}
	for _, m := range s.box.all() {
		for _, a := range m.Alerts {
			if open[a.Key] = true; a.Over || a.Kind == "moved" || slices.Contains(lingering, a.Code) {
				delete(open, a.Key)
			}
		}
	}
	if len(open) > 0 {
		return fmt.Errorf("%q are open", slices.Sorted(maps.Keys(open)))
	}
	return nil
}

func (s *scene) judgeExact(what string, told story, want truth) {
	s.Helper()
	if !want.fits(told.Cause) || slices.ContainsFunc(told.Cause.Reasons,
		func(r string) bool { return r != want.reason && !slices.Contains(s.alike, r) }) {
		s.Errorf("%s had the cause %v, but after recovery why says %+v: %s", what, want, told.Cause, told.Because)
	}
}
