package announce

import (
	"net/netip"
	"testing"
	"time"
)

func TestBFDFailureEndsTheSession(t *testing.T) {
	bfd := func(state string) Sessions { return Sessions{[]Session{{Up: true, BFD: state}}} }
	s := newSite(t, activeConf)
	s.step(s.d1, bfd("down")) // the router does not use BFD
	s.stays(time.Second, bothActive)
	s.step(s.d2, Drain{true})
	s.after(10*time.Second, "active 100, drained")
	s.step(s.d1, bfd("up"), bfd("down"))
	s.after(tick, "no-session 20100, drained 10100")
	s.after(20*time.Second, "active 100, drained") // the session has outlived the hold time
}

func TestBlindDirectorWaitsForAllServers(t *testing.T) {
	partial := Serving{map[netip.Addr]Health{testVIP: {Programmed: 2, Working: 2, Partial: true, Skew: 6 * time.Second}}}
	s := newSite(t, activeConf)
	s.step(s.d1, working(0), partial)
	s.stays(time.Second, "starting 20100, active 100")
	s.step(s.d1, working(2), partial)
	s.stays(time.Second, bothActive)
	s.step(s.d1, working(0), partial)
	s.after(7*time.Second, bothActive) // a server that stays down does not hold it back
}

func TestSuccessorOutbidsABid(t *testing.T) {
	owned := Owned{[]netip.Addr{testVIP}}
	s := newSite(t, ownerConf)
	s.step(s.d1, owned)
	s.after(time.Second, "active 99, standby")
	s.d1.cutOff = true
	s.run(4 * time.Second)
	s.step(s.d2, owned)
	s.after(tick, "active 99, active 98")
	s.d2.Announcer = Announcer{}
	s.step(s.d2, Recover{s.d2.last.Checkpoint}, Configure{s.cfg}, owned)
	s.stays(time.Second, "active 99, active 98")
	s.after(15*time.Second, "active 100, active 100")
}

func TestIsolationOutlastsAStall(t *testing.T) {
	s := newSite(t, ownerConf)
	s.step(s.d1, session(false, 1))
	s.run(7 * time.Second)
	s.now += 10 * time.Second
	for range 40 {
		if s.run(tick); !s.d1.Isolated() {
			t.Fatalf("not isolated at %v", s.now)
		}
	}
}

// A router that reboots during a graceful restart has no route of the restarting director.
func TestRestartingSpeakerReplacesNobody(t *testing.T) {
	s := newSite(t, activeConf)
	s.step(s.d2, Drain{true})
	s.after(10*time.Second, "active 100, drained")
	s.step(s.d1, session(false, 0))
	s.after(tick, "active 100, drained 10100")
}

// dualStack is one session for each family.
func dualStack(v4, v6 bool) Sessions {
	return Sessions{[]Session{{Up: v4, NoIPv6: v4, Flaps: 1}, {Up: v6, NoIPv4: v6, Flaps: 1}}}
}

func TestIsolatedByFamily(t *testing.T) {
	s := newSite(t, ownerConf)
	s.step(s.d1, dualStack(false, true))
	s.step(s.d2, dualStack(true, false))
	if s.run(6 * time.Second); !s.d1.Isolated() || s.d2.Isolated() {
		t.Error("only d1 lacks the session for the IPv4 VIP, and only d1 should be isolated")
	}
	s.step(s.d2, dualStack(false, true))
	if s.run(time.Second); s.d1.Isolated() {
		t.Error("d1 is isolated although nobody has an IPv4 session")
	}
}

func TestOtherFamilyReplacesNobody(t *testing.T) {
	s := newSite(t, activeConf)
	s.step(s.d1, dualStack(true, false), Drain{true})
	s.step(s.d2, dualStack(false, true))
	s.stays(time.Minute, "drained 10100, no-session 20100")
	s.step(s.d1, dualStack(true, true))
	s.step(s.d2, dualStack(true, false))
	s.after(10*time.Second, "drained, active 100")
}

// Release 25d85773 reports one number of sessions, and neither families nor real servers.
func TestReportOfOlderRelease(t *testing.T) {
	s := newSite(t, activeConf)
	s.d1.cutOff = true
	s.step(s.d1, Drain{true})
	for range 10 {
		s.step(s.d1, Heard{"old", appendEntry([]byte{0, 1}, testVIP, 2)})
		s.run(time.Second)
	}
	s.after(0, "drained, active 100")
}

// Otherwise the director would take the VIP back for some seconds, without a route.
func TestIsolationOutlastsARestart(t *testing.T) {
	s := newSite(t, ownerConf)
	s.step(s.d1, session(false, 1))
	s.run(7 * time.Second)
	s.restart(s.d1)
	for range 10 * time.Second / tick {
		if !s.d1.Isolated() {
			t.Fatalf("not isolated at %v", s.now)
		}
		s.run(tick)
	}
	if s.step(s.d1, session(true, 0)); s.d1.Isolated() {
		t.Error("isolated with a session")
	}
}
