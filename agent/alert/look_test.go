package alert

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"quorate/api/apitest"
	"quorate/api/health"
	"quorate/config"
	"quorate/node"
)

// sender is a leader's machine that sees whatever status the test sets.
type sender struct {
	m      *Machine
	now    time.Duration
	status health.Status
}

func newSender() *sender {
	s := &sender{m: New(0, nil)}
	s.m.Step(0, Role{Sends: true})
	return s
}

func parse(t *testing.T, input string) []health.Report {
	t.Helper()
	reports, err := apitest.Reports(input)
	if err != nil {
		t.Fatal(err)
	}
	return reports
}

// sees sets the status that d1 derives from reports, see apitest.Reports.
func (s *sender) sees(t *testing.T, reports string) {
	t.Helper()
	s.status = *health.Merge("d1", parse(t, reports), apitest.Now)
}

// run advances the clock and returns the titles of the alerts that were sent.
func (s *sender) run(d time.Duration) (titles []string) {
	for _, a := range s.alerts(d) {
		titles = append(titles, a.title())
	}
	return titles
}

func (s *sender) alerts(d time.Duration) (sent []Alert) {
	for end := s.now + d; s.now < end; s.now += 500 * time.Millisecond {
		s.m.Step(s.now, Tick{})
		for _, action := range s.m.Ready() {
			switch action := action.(type) {
			case Look:
				st := s.status
				st.Time = epoch.Add(s.now)
				s.m.Step(s.now, Looked{&st})
			case Send:
				sent = append(sent, action.Alerts...)
				s.m.Step(s.now, Delivered{ID: action.ID})
			}
		}
	}
	return sent
}

func (s *sender) expect(t *testing.T, d time.Duration, want ...string) {
	t.Helper()
	if got := s.run(d); !slices.Equal(got, want) {
		t.Errorf("at %v: got %q, want %q", s.now, got, want)
	}
}

func (s *sender) ownedBy(since time.Time, owners ...string) {
	line := health.VIPLine{VIP: "10.0.0.1", Instance: "VI_1", Owners: owners}
	if len(owners) == 1 {
		line.Owner, line.Since = owners[0], since
	}
	s.status.VIPs = []health.VIPLine{line}
}

func (s *sender) becomesMaster(director string) {
	s.m.Step(s.now, Entry{node.Entry{Time: epoch.Add(s.now), Node: director, Instance: "VI_1", From: "BACKUP",
		Event: node.EventVRRPMaster}})
}

// settledOnD1 returns a sender that reported d1 as the owner some time ago.
func settledOnD1(t *testing.T, ago time.Duration) *sender {
	s := newSender()
	s.ownedBy(epoch, "d1")
	s.expect(t, ago, "VI_1 is now owned by d1")
	return s
}

func TestSplitBrainNamesBothOwnersAndTheSurvivor(t *testing.T) {
	for _, ago := range []time.Duration{time.Minute, time.Hour} {
		for _, survivor := range []string{"d1", "d2"} {
			t.Run(fmt.Sprint(ago, survivor), func(t *testing.T) {
				s := settledOnD1(t, ago)
				since := map[string]time.Time{"d1": epoch, "d2": epoch.Add(s.now)}
				s.becomesMaster("d2")
				s.ownedBy(time.Time{}, "d2", "d1")
				s.expect(t, time.Minute, "VI_1 had several owners at once (split brain): d1 + d2")
				s.ownedBy(since[survivor], survivor) // which has no new transition
				s.expect(t, time.Hour, "VI_1 went back to a single owner: "+survivor)
			})
		}
	}
}

func TestBriefSplitBrainDoesNotNameTheLoser(t *testing.T) {
	s := settledOnD1(t, time.Minute)
	s.becomesMaster("d2")
	s.expect(t, time.Hour, "VI_1 returned to d1")
}

// A director in another partition has reported itself as the owner.
func TestOwnerFromAnotherPartitionIsCorrected(t *testing.T) {
	s := settledOnD1(t, time.Minute)
	wrong := Told{Alert: Alert{Key: "vip VI_1", Kind: Moved, Subject: "VI_1"}, State: "d2", At: epoch.Add(s.now)}
	s.m.Step(s.now, Heard{[]Told{wrong}})
	s.expect(t, time.Hour, "VI_1 moved from d2 to d1")
	if told := s.m.Told()[0]; told.State != "d1" || !told.At.After(wrong.At) {
		t.Errorf("the other directors would not accept the correction: %+v", told)
	}
}

func TestStaleStatusDoesNotUndoAMove(t *testing.T) {
	s := settledOnD1(t, time.Minute)
	moved := epoch.Add(s.now)
	s.becomesMaster("d2")
	s.expect(t, 3*time.Second)
	s.ownedBy(moved, "d2")
	s.expect(t, time.Hour, "VI_1 moved from d1 to d2")
}

func TestAddedVIPIsNoMove(t *testing.T) {
	s := settledOnD1(t, time.Minute)
	added := s.status.VIPs[0]
	added.VIP, added.Since, added.Reason = "10.0.0.2", epoch.Add(s.now), "added"
	s.status.VIPs = append([]health.VIPLine{added}, s.status.VIPs...)
	s.expect(t, time.Hour)
}

// pool is a service of 80 servers, of which the first are down, and rows are listed.
func pool(name string, down, rows int) health.ServiceStatus {
	s := node.ServiceStatus{Service: name, Total: 80, Up: 80 - down}
	for k := range rows {
		s.Servers = append(s.Servers, node.RealServerStatus{Server: fmt.Sprint("rs", k), Up: k >= down,
			Detail: fmt.Sprint("error ", k)})
	}
	return health.ServiceStatus{ServiceStatus: s}
}

func TestTruncatedStatusResolvesNothing(t *testing.T) {
	s := newSender()
	for _, step := range []struct{ down, rows, alerts int }{{40, 80, 40}, {40, 16, 0}, {79, 80, 39}, {10, 16, 69}} {
		s.status.Services = []health.ServiceStatus{pool("web", step.down, step.rows)}
		if got := s.run(time.Minute); len(got) != step.alerts {
			t.Errorf("%+v: %d alerts", step, len(got))
		}
	}
}

// Healthy rows of another director must not pass for the rows of failed services.
func TestOmittedServiceIsNotResolved(t *testing.T) {
	s := newSender()
	s.status.Counts = health.ServiceCounts{All: 100, Partly: 2}
	s.status.Services = []health.ServiceStatus{pool("a", 1, 1), pool("b", 1, 1)}
	s.expect(t, time.Minute, "rs0 of a failed: error 0", "rs0 of b failed: error 0")
	s.status.Services[1] = pool("healthy", 0, 1)
	s.expect(t, time.Minute)
}

func TestRecoveredServiceIsNotTakenForRenamed(t *testing.T) {
	s := newSender()
	s.status.Counts = health.ServiceCounts{All: 100, Partly: 1}
	s.status.Services = []health.ServiceStatus{pool("a", 1, 1)}
	s.expect(t, 2*time.Minute, "rs0 of a failed: error 0")
	s.status.Services[0] = pool("b", 1, 1)
	s.expect(t, time.Minute, "rs0 of b failed: error 0", "resolved: rs0 of a failed: error 0")
}

func TestRemainderCountsAlerts(t *testing.T) {
	var m Message
	for k := range 80 { // 20 paragraphs of four servers
		m.Alerts = append(m.Alerts, Alert{Kind: Server, Name: fmt.Sprint("rs", k), What: fmt.Sprint("failed ", k/4),
			Severity: config.SeverityWarning})
	}
	if text := m.Text(); !strings.Contains(text, "\nand 20 more: clusterctl status") {
		t.Errorf("60 servers are named, and 20 must be counted:\n%s", text)
	}
}

// hadSplitBrain makes d1 report a split brain with d2 that ends now.
func (s *sender) hadSplitBrain(lasted time.Duration) {
	s.status.Nodes = []health.NodeLine{{Name: "d1", Instances: []node.InstanceStatus{{Name: "VI_1",
		SplitBrain: &node.SplitBrain{With: "d2", Lasted: lasted, Ended: epoch.Add(s.now)}}}}}
}

func TestSplitBrainOfAPartitionIsReportedOnce(t *testing.T) {
	const want = "VI_1 had two owners for 46s (split brain: d1 + d2); the owner is now d1"
	for _, side := range []string{"d1", "d2", "d2, learns late"} { // of the sender
		t.Run(side, func(t *testing.T) {
			s := settledOnD1(t, time.Minute)
			if side != "d1" {
				s.ownedBy(epoch.Add(s.now), "d2")
				s.expect(t, 46*time.Second, "VI_1 moved from d1 to d2")
				s.ownedBy(epoch.Add(s.now), "d1")
			}
			if side == "d2, learns late" {
				s.expect(t, 30*time.Second, "VI_1 moved from d2 to d1")
			}
			s.hadSplitBrain(46390 * time.Millisecond)
			before := s.m.Told()
			s.expect(t, time.Minute, want)

			next := New(s.now, before)
			next.Step(s.now, Heard{s.m.Told()})
			next.Step(s.now, Role{Sends: true})
			s.m = next
			s.expect(t, time.Minute)
			s.ownedBy(epoch.Add(s.now), "d3")
			s.expect(t, time.Minute, "VI_1 moved from d1 to d3")
			s.hadSplitBrain(5 * time.Second)
			s.expect(t, time.Hour, "VI_1 had two owners for 5s (split brain: d1 + d2); the owner is now d3")
		})
	}
}

func TestReportedSplitBrainIsNotReportedAgainAfterwards(t *testing.T) {
	s := settledOnD1(t, time.Minute)
	s.ownedBy(time.Time{}, "d2", "d1")
	s.expect(t, time.Minute, "VI_1 had several owners at once (split brain): d1 + d2")
	s.ownedBy(epoch, "d1")
	s.hadSplitBrain(time.Minute)
	s.expect(t, time.Hour, "VI_1 went back to a single owner: d1")
}

// An isolated director must not report that all the others are down.
func TestIsolatedDirectorBlamesNobody(t *testing.T) {
	s := newSender()
	s.sees(t, "quorum no\nnode d1\naway d2 err=i/o_timeout\naway d3 err=i/o_timeout")
	if got := s.alerts(time.Minute); len(got) != 1 || got[0].Code != "cluster.no-quorum" {
		t.Errorf("got %+v", got)
	}
}

func TestLostMemberIsNotDamped(t *testing.T) {
	s := newSender()
	for round := range 8 {
		s.sees(t, "node d1\nnode d2\naway d3 err=i/o_timeout")
		if got := s.alerts(35 * time.Second); len(got) != 1 || got[0].Over {
			t.Fatalf("loss %d: got %+v", round+1, got)
		}
		s.sees(t, "node d1\nnode d2\nnode d3")
		for range 360 {
			if len(s.alerts(10*time.Second)) > 0 {
				break
			}
		}
	}
}
