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
