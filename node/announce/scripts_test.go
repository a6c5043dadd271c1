package announce

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"quorate/config"
)

const (
	trackedConf = "vrrp_script dns {\nDNS_CHECK {\n}\n}\n" + neighborBlock +
		"active_active 198.51.100.10\ntrack_script {\ndns\n}\n}\n}\n"
	forEver = time.Hour
)

var servedLocally = Serving{map[netip.Addr]Health{testVIP: {Local: true, Programmed: 1, Working: 1}}}

func verdict(passes bool, until time.Duration) Verdicts {
	return Verdicts{[]Verdict{{Script: "dns", Passes: passes, Detail: "refused", Until: until}}}
}

func withoutLastResort(text string) string {
	return strings.Replace(text, "bgp {\n", "bgp {\nlast_resort off\n", 1)
}

// newLocalSite returns two directors whose script passes, and that never get an answer from connection sync.
func newLocalSite(t *testing.T, text string) *site {
	s := newSite(t, text)
	s.after(0, "starting, starting")
	for _, d := range []*testDirector{s.d1, s.d2} {
		*d = testDirector{behind: true}
		s.step(d, Configure{s.cfg}, servedLocally, session(true, 0), verdict(true, forEver))
	}
	s.stays(4*time.Second, bothActive)
	return s
}

func TestNoRouteBeforeTheFirstPass(t *testing.T) {
	s := newSite(t, trackedConf)
	s.step(s.d1, verdict(false, forEver))
	s.after(time.Minute, "check-failed, check-stale")
	s.step(s.d2, verdict(true, s.now))
	s.stays(time.Second, "check-failed, check-stale")
	s.step(s.d2, verdict(true, forEver))
	s.after(0, "check-failed, active 100")
}

func TestFailedScript(t *testing.T) {
	s := newLocalSite(t, trackedConf)
	s.step(s.d1, verdict(false, forEver))
	s.after(0, "check-failed, active 100")
	if got := s.d1.Status().Routes[0].Reason(); got != "fails vrrp_script dns (refused)" {
		t.Error(got)
	}
	s.step(s.d2, verdict(false, forEver))
	s.after(2*tick, "check-failed 40100, check-failed 40100")

	s = newLocalSite(t, withoutLastResort(trackedConf))
	s.step(s.d1, verdict(false, forEver))
	s.step(s.d2, verdict(false, forEver))
	s.stays(10*time.Second, "check-failed, check-failed")
}

func TestStaleResultNeverWithdrawsTheLastRoute(t *testing.T) {
	s := newLocalSite(t, withoutLastResort(trackedConf))
	s.step(s.d1, verdict(true, s.now+time.Second))
	s.after(2*time.Second, "check-stale 30100, active 100")
	s.after(4*time.Second, "check-stale, active 100")
	s.step(s.d2, Verdicts{}) // the file is gone
	s.stays(8*time.Second, "check-stale, active 100")
	s.after(4*time.Second, "check-stale 30100, check-stale 30100")
}

func TestScriptsAndServicesMustBothWork(t *testing.T) {
	s := newSite(t, activeConf)
	s.cfg, _ = config.Parse("f", config.Files{"f": trackedConf}, config.Options{})
	s.step(s.d1, Configure{s.cfg})
	s.stays(5*time.Second, bothActive) // a new script costs no route before its first result
	s.step(s.d1, verdict(false, forEver))
	s.after(0, "check-failed 40100, active 100")
	s.step(s.d1, verdict(true, forEver), working(0))
	s.after(0, "no-servers 40100, active 100")
}

func TestRestartKeepsTheVerdict(t *testing.T) {
	s := newLocalSite(t, trackedConf)
	s.step(s.d1, verdict(false, forEver))
	for _, d := range []*testDirector{s.d1, s.d2} {
		d.Announcer = Announcer{}
		s.step(d, Recover{d.last.Checkpoint}, Configure{s.cfg}, servedLocally, session(true, 0))
	}
	s.stays(5*time.Second, "check-failed, active 100")
}

func TestWithoutLastResort(t *testing.T) {
	s := newSite(t, withoutLastResort(activeConf))
	s.step(s.d1, working(0))
	s.step(s.d2, working(0))
	s.stays(10*time.Second, "no-servers, no-servers")
	s.step(s.d1, working(2))
	s.step(s.d2, working(2))
	s.after(time.Second, bothActive)

	s.d2.busy = true
	s.step(s.d1, Drain{true})
	s.step(s.d2, Drain{true})
	s.after(6*time.Second, "drained, drained 10100")
	s.after(5*time.Second, "drained, drained")
	s.step(s.d1, session(false, 1))
	s.stays(5*time.Second, "no-session, drained")
}

// The host's own programs reach another host while it does not announce the VIP.
func TestFailedHostYieldsItsLocalRoute(t *testing.T) {
	s := newLocalSite(t, trackedConf)
	local := func(want bool) {
		t.Helper()
		if s.run(time.Second); (len(s.d1.last.Local) > 0) != want || len(s.d2.last.Local) == 0 {
			t.Errorf("local routes: %v and %v", s.d1.last.Local, s.d2.last.Local)
		}
	}
	local(true)
	s.step(s.d1, verdict(false, forEver))
	local(false)
	s.step(s.d1, verdict(true, forEver))
	local(true)
}
