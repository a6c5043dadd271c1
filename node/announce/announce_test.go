package announce

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"quorate/config"
)

var testVIP = netip.MustParseAddr("198.51.100.10")

const (
	neighborBlock = "cluster {\nbgp {\nlocal_as 65010\nneighbor 10.0.0.254 {\nremote_as 65000\n}\n"
	activeConf    = neighborBlock + "active_active 198.51.100.10\n}\n}\n" +
		"virtual_server 198.51.100.10 80 {\nprotocol TCP\nlb_algo mh\nlb_kind DR\nreal_server 10.0.0.21 80 {\n}\n}\n"
	ownerConf = neighborBlock + "announce VI\n}\n}\n" +
		"vrrp_instance VI {\ninterface eth0\nvirtual_router_id 1\nvirtual_ipaddress {\n198.51.100.10\n}\n}\n"
)

type testDirector struct {
	Announcer
	last           Apply
	cutOff, behind bool // from the other directors; in connection sync
	busy           bool // packets keep arriving
}

// site is two directors whose messages take one tick.
type site struct {
	testing.TB
	cfg    *config.Config
	now    time.Duration
	d1, d2 *testDirector
	queue  []func()
}

func working(n int) Serving {
	return Serving{map[netip.Addr]Health{testVIP: {Programmed: 2, Working: n, Skew: 6 * time.Second}}}
}

func session(up bool, flaps int) Sessions { return Sessions{[]Session{{Up: up, Flaps: flaps}}} }

func newSite(t testing.TB, text string) *site {
	cfg, found := config.Parse("f", config.Files{"f": text}, config.Options{})
	if found.HasErrors() {
		t.Fatal(found)
	}
	s := &site{TB: t, cfg: cfg, d1: &testDirector{}, d2: &testDirector{}}
	for _, d := range []*testDirector{s.d1, s.d2} {
		s.step(d, Configure{cfg}, Owned{}, working(2), session(true, 0))
	}
	s.run(5 * time.Second)
	return s
}

func (s *site) step(d *testDirector, events ...Event) {
	later := func(to *testDirector, ev Event) { s.queue = append(s.queue, func() { s.step(to, ev) }) }
	for _, ev := range events {
		d.Step(s.now, ev)
	}
	for _, a := range d.Ready() {
		switch a := a.(type) {
		case Apply:
			d.last = a
		case AwaitSync:
			if !d.behind {
				later(d, Synced(a))
			}
		case CountPackets:
			counts := map[netip.Addr]uint64{}
			if d.busy {
				counts[testVIP] = uint64(s.now)
			}
			later(d, Packets{counts})
		case Publish:
			if !s.d1.cutOff {
				later(map[*testDirector]*testDirector{s.d1: s.d2, s.d2: s.d1}[d], Heard{"other", a.Data})
			}
		}
	}
}

const tick = 50 * time.Millisecond

func (s *site) run(d time.Duration) {
	for range d / tick {
		s.now += tick
		queue := s.queue
		s.queue = nil
		for _, deliver := range queue {
			deliver()
		}
		for _, d := range []*testDirector{s.d1, s.d2} {
			if at, ok := d.Deadline(); ok && at <= s.now {
				s.step(d, Tick{})
			}
		}
	}
}

// after checks each director's state and MED after some time. A withdrawn route has no MED.
func (s *site) after(d time.Duration, want string) {
	s.Helper()
	s.run(d)
	var got []string
	for _, d := range []*testDirector{s.d1, s.d2} {
		text := string(d.Status().Routes[0].State)
		for _, r := range d.last.Routes {
			if r.Demoted == (text == "active") {
				s.Fatalf("%+v in state %s", r, text)
			}
			text += fmt.Sprint(" ", r.MED)
		}
		got = append(got, text)
	}
	if strings.Join(got, ", ") != want {
		s.Fatalf("at %v: %q, want %q", s.now, got, want)
	}
}

func (s *site) stays(d time.Duration, want string) {
	s.Helper()
	for range d / tick {
		s.after(tick, want)
	}
}

const bothActive = "active 100, active 100"

func TestDrainWaitsForTraffic(t *testing.T) {
	s := newSite(t, activeConf)
	s.step(s.d1, Drain{true})
	s.stays(2*time.Second, "drained 10100, active 100")
	s.after(3*time.Second, "drained, active 100")
	s.step(s.d1, Drain{})
	s.after(0, bothActive)

	s.d1.busy = true
	s.step(s.d1, Drain{true})
	s.stays(9*time.Second, "drained 10100, active 100")
	s.after(2*time.Second, "drained, active 100")

	s.step(s.d2, Stop{})
	s.after(tick, "drained 10100, leaving")
	if len(s.d2.last.Local) != 1 {
		t.Error("a stopping director no longer accepts the packets that are under way")
	}
}

func TestNoServers(t *testing.T) {
	s := newSite(t, activeConf)
	s.step(s.d1, working(0))
	s.step(s.d2, working(0))
	s.stays(time.Minute, "no-servers 40100, no-servers 40100")
	s.step(s.d2, working(2))
	s.after(5*time.Second, "no-servers, active 100")
	s.d1.cutOff = true
	s.after(4*time.Second, "no-servers 40100, active 100")
}

func TestOneOfTwoServicesFails(t *testing.T) {
	s := newSite(t, activeConf)
	s.step(s.d1, working(1))
	s.stays(4*time.Second, bothActive)
	s.step(s.d2, working(1))
	s.stays(time.Minute, bothActive)
	s.step(s.d2, working(2))
	s.after(7*time.Second, "degraded 30100, active 100")
	s.after(5*time.Second, "degraded, active 100")
}

func TestReturnAwaitsSync(t *testing.T) {
	s := newSite(t, activeConf)
	s.d1.behind = true
	s.step(s.d1, session(false, 1))
	s.after(time.Minute, "no-session, active 100")
	s.step(s.d1, session(true, 1))
	s.stays(config.FlowsWait-time.Second, "starting, active 100")
	s.after(2*time.Second, bothActive)
}

func TestRestartWithdrawsNothing(t *testing.T) {
	s := newSite(t, activeConf)
	s.d1.Announcer, s.d1.behind, s.d1.cutOff = Announcer{}, true, true
	s.step(s.d1, Recover{s.d1.last.Checkpoint}, Configure{s.cfg}, session(false, 0))
	s.stays(2*time.Second, bothActive)
	s.step(s.d1, Serving{map[netip.Addr]Health{testVIP: {Programmed: 2, Working: 2, Unchecked: 2}}})
	s.stays(2*time.Second, bothActive)
	s.step(s.d1, session(true, 0))
	s.stays(time.Minute, bothActive)
}

func TestUnprogrammedIsNeverAnnounced(t *testing.T) {
	s := newSite(t, activeConf)
	s.step(s.d1, Serving{map[netip.Addr]Health{testVIP: {}}})
	s.step(s.d2, Unroutable{[]netip.Addr{testVIP}})
	s.stays(time.Minute, "unprogrammed, unprogrammed")
}

func TestOwnerAnnounces(t *testing.T) {
	s := newSite(t, ownerConf)
	s.step(s.d1, Owned{[]netip.Addr{testVIP}})
	s.stays(10*time.Second, "active 99, standby")
	s.after(30*time.Second, "active 100, standby")
	s.step(s.d1, Owned{})
	s.step(s.d2, Owned{[]netip.Addr{testVIP}})
	s.after(0, "leaving 40100, active 99")
	s.after(2*time.Second, "standby, active 99")
}

func TestIsolatedOnlyAlone(t *testing.T) {
	s := newSite(t, ownerConf)
	s.step(s.d1, session(false, 1))
	if s.run(6 * time.Second); !s.d1.Isolated() || s.d2.Isolated() {
		t.Error("d1 alone has no session, and alone should be isolated")
	}
	s.step(s.d2, session(false, 1))
	if s.run(time.Minute); s.d1.Isolated() || s.d2.Isolated() {
		t.Error("a director is isolated although the router is down for all")
	}
}

// No single report makes a healthy director give up its route.
func FuzzReport(f *testing.F) {
	f.Add(appendEntry([]byte{0, 1}, testVIP, 9))
	f.Add([]byte{1})
	f.Fuzz(func(t *testing.T, data []byte) {
		s := newSite(t, activeConf)
		s.step(s.d1, Heard{"d3", data})
		s.stays(10*time.Second, bothActive)
	})
}

// Unlike a drain, a suspension leaves no route of last resort, and does not wait for the traffic to end.
func TestSuspendWithdraws(t *testing.T) {
	s := newSite(t, activeConf)
	s.d1.busy = true
	s.step(s.d1, Suspend{true})
	s.stays(5*time.Second, "stopped, active 100")
	if len(s.d1.last.Local) != 1 {
		t.Error("a suspended director no longer accepts the packets that are under way")
	}
	s.step(s.d2, Drain{true})
	s.stays(15*time.Second, "stopped, drained 10100")
	s.step(s.d2, Suspend{true})
	s.stays(5*time.Second, "stopped, stopped")
	s.step(s.d1, Suspend{})
	s.after(0, "active 100, stopped")
}
